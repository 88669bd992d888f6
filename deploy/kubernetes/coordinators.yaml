# Three coordinators, one on each machine, and spread over zones. See docs/LARGE-CLUSTERS.md.
apiVersion: v1
kind: Service
metadata:
  name: coordinator
  labels: &labels { app.kubernetes.io/name: catenary, app.kubernetes.io/component: coordinator }
spec:
  # Each pod has a name of its own, also while it is not ready: the coordinators have to find each other before that.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: *labels
  ports:
    - { name: client, port: 2181 }
    - { name: peers, port: 2881 }
    - { name: http, port: 9001 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: coordinator
  labels: &labels { app.kubernetes.io/name: catenary, app.kubernetes.io/component: coordinator }
spec:
  # Two of three are a majority.
  maxUnavailable: 1
  selector:
    matchLabels: *labels
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: coordinator
  labels: &labels { app.kubernetes.io/name: catenary, app.kubernetes.io/component: coordinator }
spec:
  serviceName: coordinator
  replicas: 3
  # The number in a coordinator's name is its number in the ensemble, which begins with 1.
  ordinals:
    start: 1
  podManagementPolicy: Parallel
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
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
        # Kubernetes lets the group read a mounted secret, and processes refuse such a file. So they get a private copy.
        - name: secret
          image: catenary
          command: [install, --mode=600, /mounted/cluster.secret, /secret/cluster.secret]
          securityContext: &least { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: mounted-secret, mountPath: /mounted, readOnly: true }
            - { name: secret, mountPath: /secret }
      containers:
        - name: coordinator
          image: catenary
          command: [node, --max-semi-space-size=8, --heap-growing-percent=70, dist/cli/main.js, coordinator, run]
          args:
            - --id=$(POD_NAME)
            - --data=/data/$(POD_NAME)
            - --members=coordinator-1=coordinator-1.$(DOMAIN):2881:2181,coordinator-2=coordinator-2.$(DOMAIN):2881:2181,coordinator-3=coordinator-3.$(DOMAIN):2881:2181
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: DOMAIN, value: coordinator.$(NAMESPACE).svc.cluster.local }
            - { name: CATENARY_SECRET_FILE, value: /secret/cluster.secret }
          ports:
            - { name: client, containerPort: 2181 }
            - { name: peers, containerPort: 2881 }
            - { name: http, containerPort: 9001 }
          # Not ready is no reason for a restart: the process works, or waits for others.
          livenessProbe: { httpGet: { path: /healthz, port: http }, initialDelaySeconds: 20, failureThreshold: 6 }
          readinessProbe: { httpGet: { path: /syncedz, port: http }, periodSeconds: 5 }
          resources:
            requests: { cpu: 250m, memory: 512Mi }
            limits: { memory: 1Gi }
          securityContext: *least
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /secret, readOnly: true }
      volumes:
        - name: secret
          emptyDir: { medium: Memory }
        - name: mounted-secret
          secret: { secretName: catenary, defaultMode: 288 } # 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
