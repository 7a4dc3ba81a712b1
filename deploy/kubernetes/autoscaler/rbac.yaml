# Lets a scheduler start workers with kubectl; see docs/deploy/scaling.md. Whoever may create pods can read
# all secrets of the namespace, so give the cluster a namespace of its own.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: isthmus-autoscaler
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: isthmus-autoscaler
rules:
  - apiGroups: [""]
    resources: [pods]
    # `kubectl delete` watches the pod until it is gone.
    verbs: [create, delete, get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: isthmus-autoscaler
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: isthmus-autoscaler}
subjects:
  - {kind: ServiceAccount, name: isthmus-autoscaler}
