# The volume for backups. It is not in kustomization.yaml, so that `kubectl delete -k` does not delete it.
# It needs room for eight backups. Name a storage class that does not fail together with the nodes' volumes.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: catenary-backups
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 400Gi } }
