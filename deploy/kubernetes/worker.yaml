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
          image: isthmus:0.6.0
          args:
            - worker
            - --connect=tcp://isthmus-scheduler:7077
            - --keys=/etc/isthmus/worker.key
            - --python=/opt/isthmus/bin/python
            # With IPv6, put the address in brackets.
            - --transfer-listen=tcp://$(POD_IP):7075
            - --cache-port=7074
            # Lets PyTorch and XGBoost train across pods, through ports that have no key.
            # - --gang-ports=7100-7199
            # For each slot. Without it, one greedy task makes the kernel kill the whole container.
            - --memory-max=2GiB
            - --object-memory=4GiB
            - --cache-memory=2GiB
            - --drain-timeout=60
            - --log-format=json
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: XDG_CACHE_HOME, value: /var/cache/isthmus-worker}
          # A range, as for gangs, cannot be listed here.
          ports:
            - {name: cache, containerPort: 7074}
            - {name: transfers, containerPort: 7075}
          # There is a slot for each cpu. Keep the memory above the sum of the bounds.
          resources:
            limits: {cpu: "4", memory: 16Gi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: key, mountPath: /etc/isthmus, readOnly: true}
            - {name: spill, mountPath: /var/tmp}
            - {name: environments, mountPath: /var/cache/isthmus-worker}
            - {name: shared-memory, mountPath: /dev/shm}
      volumes:
        - name: key
          secret: {secretName: isthmus-worker, defaultMode: 0440}
        - name: spill
          emptyDir: {}
        - name: environments
          emptyDir: {}
        # A container's own has 64 MiB, too little for PyTorch's DataLoader. It counts towards the memory limit.
        - name: shared-memory
          emptyDir: {medium: Memory}
