# Workers have no probes: no Service leads to them, and the scheduler notices one that is silent.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: isthmus-worker
spec:
  replicas: 2
  selector:
    matchLabels: {app: isthmus-worker}
  template:
    metadata:
      labels: {app: isthmus-worker}
    spec:
      # Keep it above --drain-timeout.
      terminationGracePeriodSeconds: 90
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
        - name: worker
          image: isthmus:0.2.0
          args:
            - worker
            - --connect=tcp://isthmus-scheduler:7077
            - --keys=/etc/isthmus/worker.key
            - --python=/opt/isthmus/bin/python
            - --drain-timeout=60
            - --log-format=json
          # The slots and the size of the object store follow from the limits.
          resources:
            limits: {cpu: "4", memory: 8Gi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: key, mountPath: /etc/isthmus, readOnly: true}
            - {name: spill, mountPath: /var/tmp}
      volumes:
        - name: key
          secret: {secretName: isthmus-worker, defaultMode: 0440}
        - name: spill
          emptyDir: {}
