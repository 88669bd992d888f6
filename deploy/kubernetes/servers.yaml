# Four data servers, one of them a spare. See docs/LARGE-CLUSTERS.md.
apiVersion: v1
kind: Service
metadata:
  name: server
  labels: &labels { app.kubernetes.io/name: catenary, app.kubernetes.io/component: server }
spec:
  # Clients get the addresses of all servers, and choose by themselves which one to ask.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - { name: native, port: 7001 }
    - { name: redis, port: 6379 }
    - { name: http, port: 8001 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: server
  labels: &labels { app.kubernetes.io/name: catenary, app.kubernetes.io/component: server }
spec:
  # A server is ready once its chains have all members again. So the next one may only leave after that.
  maxUnavailable: 1
  selector:
    matchLabels: *labels
---
# A pod cannot see the labels of its node. So a server asks for them before it starts.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: catenary-server
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: catenary-zones
rules:
  - { apiGroups: [''], resources: [nodes], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: catenary-zones
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: catenary-zones }
subjects:
  - { kind: ServiceAccount, name: catenary-server, namespace: catenary }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: server
  labels: &labels { app.kubernetes.io/name: catenary, app.kubernetes.io/component: server }
spec:
  serviceName: server
  replicas: 4
  podManagementPolicy: Parallel
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      serviceAccountName: catenary-server
      terminationGracePeriodSeconds: 60
      securityContext: { runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000 }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: *labels
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
      initContainers:
        - name: zone
          image: catenary
          command: [node, -e]
          args:
            - |
              const token = fs.readFileSync('/var/run/secrets/kubernetes.io/serviceaccount/token', 'utf8')
              const url = `https://kubernetes.default.svc/api/v1/nodes/${process.env.NODE_NAME}`
              fetch(url, { headers: { authorization: `Bearer ${token}` } }).then(async (reply) => {
                if (!reply.ok) throw new Error(`${url}: ${reply.status} ${await reply.text()}`)
                const { metadata } = await reply.json()
                const zone = metadata.labels['topology.kubernetes.io/zone'] ?? ''
                fs.writeFileSync('/config/server.json', JSON.stringify({ zone }))
              })
          env:
            - name: NODE_NAME
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - { name: NODE_EXTRA_CA_CERTS, value: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt }
          securityContext: &least { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: config, mountPath: /config }
        # Kubernetes lets the group read a mounted secret, and processes refuse such a file. So they get a private copy.
        - name: secret
          image: catenary
          command: [install, --mode=600, /mounted/cluster.secret, /secret/cluster.secret]
          securityContext: *least
          volumeMounts:
            - { name: mounted-secret, mountPath: /mounted, readOnly: true }
            - { name: secret, mountPath: /secret }
      containers:
        - name: server
          image: catenary
          command: [node, --max-semi-space-size=8, --no-allocation-site-pretenuring, --no-parallel-scavenge, dist/cli/main.js, server]
          args:
            - --config=/config/server.json
            - --id=$(POD_NAME)
            - --data=/data/$(POD_NAME)
            - --host=$(POD_NAME).server.$(NAMESPACE).svc.cluster.local
            - --redis-port=6379
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: CATENARY_SECRET_FILE, value: /secret/cluster.secret }
            - name: CATENARY_COORDINATOR
              value: coordinator-1.coordinator:2181,coordinator-2.coordinator:2181,coordinator-3.coordinator:2181
            # For commands that are run inside of the container.
            - { name: CATENARY_SERVERS, value: 'server-0.server:7001,server-1.server:7001,server-2.server:7001' }
          ports:
            - { name: native, containerPort: 7001 }
            - { name: redis, containerPort: 6379 }
            - { name: http, containerPort: 8001 }
          # Not ready is no reason for a restart: the process works, or waits for others.
          livenessProbe: { httpGet: { path: /healthz, port: http }, initialDelaySeconds: 20, failureThreshold: 6 }
          # Rolling updates and the budget wait for this probe. Clients do not, because the service lists all pods.
          readinessProbe: { httpGet: { path: /syncedz, port: http }, periodSeconds: 5 }
          resources:
            requests: { cpu: '1', memory: 1Gi }
            limits: { memory: 2Gi }
          securityContext: *least
          volumeMounts:
            - { name: config, mountPath: /config, readOnly: true }
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /secret, readOnly: true }
      volumes:
        - name: config
          emptyDir: {}
        - name: secret
          emptyDir: { medium: Memory }
        - name: mounted-secret
          secret: { secretName: catenary, defaultMode: 288 } # 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 50Gi } }
