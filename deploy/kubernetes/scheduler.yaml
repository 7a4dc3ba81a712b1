# One scheduler with a journal. docs/deploy/cluster.md says how to make the secrets.
apiVersion: v1
kind: Service
metadata:
  name: isthmus-scheduler
spec:
  selector: {app: isthmus-scheduler}
  # The metrics of a scheduler that is not ready say why.
  publishNotReadyAddresses: true
  ports:
    - {name: tasks, port: 7077}
    - {name: chunks, port: 7076}
    - {name: dashboard, port: 7080}
---
apiVersion: apps/v1
# It ends the old pod before it starts a new one, which the lock of the state folder requires. A Deployment
# does that only with `strategy: {type: Recreate}`.
kind: StatefulSet
metadata:
  name: isthmus-scheduler
spec:
  serviceName: isthmus-scheduler
  # Each replica would have a journal of its own. Standbys on other machines need --state redis://.
  replicas: 1
  selector:
    matchLabels: {app: isthmus-scheduler}
  template:
    metadata:
      labels: {app: isthmus-scheduler}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: scheduler
          image: isthmus:0.6.0
          args:
            - scheduler
            - --directory=/home/isthmus/sockets
            - --listen=tcp://0.0.0.0:7077
            - --chunk-port=7076
            - --keys=/etc/isthmus/keys
            - --state=/var/lib/isthmus/state
            - --object-memory=2GiB
            - --scheduler-memory=1536MiB
            - --broker-memory=512MiB
            - --dashboard-listen=0.0.0.0:7080
            - --dashboard-host=isthmus-scheduler
            - --dashboard-host=localhost
            - --dashboard-certificate=/etc/isthmus/dashboard/tls.crt
            - --dashboard-key=/etc/isthmus/dashboard/tls.key
            - --dashboard-tokens=/etc/isthmus/dashboard/operator.token
            - --dashboard-read-tokens=/etc/isthmus/dashboard/read.token
            - --log-format=json
          env:
            - {name: ISTHMUS_CONTROL, value: /home/isthmus/sockets}
          ports:
            - {name: tasks, containerPort: 7077}
            - {name: chunks, containerPort: 7076}
            - {name: dashboard, containerPort: 7080}
          # Ten minutes to read a long journal.
          startupProbe:
            httpGet: {path: /readyz, port: dashboard, scheme: HTTPS}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: dashboard, scheme: HTTPS}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: dashboard, scheme: HTTPS}
            timeoutSeconds: 5
          # Twice the three bounds above, which leave out the tables of tasks and the copies for snapshots.
          resources:
            requests: {cpu: "1", memory: 8Gi}
            limits: {memory: 8Gi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: keys, mountPath: /etc/isthmus/keys, readOnly: true}
            - {name: dashboard, mountPath: /etc/isthmus/dashboard, readOnly: true}
            - {name: state, mountPath: /var/lib/isthmus}
      volumes:
        - name: keys
          secret: {secretName: isthmus-scheduler, defaultMode: 0440}
        - name: dashboard
          secret: {secretName: isthmus-dashboard, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
