# docs/operating/KUBERNETES.md has the commands. Write your image and your number of nodes here.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [services.yaml, statefulset.yaml, backup-cronjob.yaml]
# Do not add `includeSelectors`: it would give the pods of backups the label of the nodes.
labels:
  - pairs: { app.kubernetes.io/name: catenary }
images:
  - { name: catenary, newName: registry.example/catenary, newTag: 0.7.0 }
# Keep this at the number that you scale to, or the next `kubectl apply` undoes that.
replicas:
  - { name: catenary, count: 3 }
