# Gives each pod its name, also while it is not ready: the nodes have to find each other before that.
# Native clients and clients with Sentinel use these names, and choose a node by themselves.
apiVersion: v1
kind: Service
metadata:
  name: catenary
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: catenary }
  ports:
    - { name: native, port: 7001 }
    - { name: redis, port: 6379 }
    - { name: http, port: 8001 }
---
# One address for Redis clients. It leads only to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: catenary-redis
spec:
  selector: { app.kubernetes.io/name: catenary }
  ports:
    - { name: redis, port: 6379 }
