apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: catenary
spec:
  serviceName: catenary
  # After a stop of all pods, none is ready until a majority runs. An ordered start would wait for ever.
  podManagementPolicy: Parallel
  # Never let Kubernetes delete claims: scaling to zero would erase everything.
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels: { app.kubernetes.io/name: catenary }
  template:
    metadata:
      labels: { app.kubernetes.io/name: catenary }
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      # Each pod has a host name of its own, so the nodes cannot see that they share a machine.
      # For a trial on one machine, delete this rule.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: catenary }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: catenary }
      containers:
        - name: node
          image: catenary
          args:
            - node
            - --secret-file=/secret/cluster.secret
            # With IPv6, write `::`.
            - --bind=0.0.0.0
            - --zone=$(ZONE)
            - --tls-names=catenary-redis,catenary-redis.$(NAMESPACE),catenary-redis.$(NAMESPACE).svc,catenary-redis.$(DOMAIN),catenary.$(DOMAIN),localhost
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # This is empty unless Kubernetes copies the zone of a machine to its pods (PodTopologyLabels).
            - name: ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - { name: DOMAIN, value: $(NAMESPACE).svc.cluster.local }
            - { name: FIRST_PODS, value: 'catenary-0.catenary.$(DOMAIN),catenary-1.catenary.$(DOMAIN),catenary-2.catenary.$(DOMAIN)' }
            # The node reads these three, and so does `catenary node init`. The last peer stands for all pods.
            - { name: CATENARY_DATA, value: /data }
            - { name: CATENARY_HOST, value: $(POD).catenary.$(DOMAIN) }
            - { name: CATENARY_PEERS, value: '$(FIRST_PODS),catenary.$(DOMAIN)' }
            # These two are for the other commands that you run in a pod.
            - { name: CATENARY_URL, value: 'catenarys://$(FIRST_PODS)' }
            - { name: CATENARY_SECRET_FILE, value: /data/cluster.secret }
          ports:
            - { name: native, containerPort: 7001 }
            - { name: redis, containerPort: 6379 }
            - { name: redis-replica, containerPort: 16379 }
            - { name: http, containerPort: 8001 }
            - { name: coordinator, containerPort: 2181 }
            - { name: peers, containerPort: 2881 }
            - { name: coord-http, containerPort: 9001 }
          # A pod that is not ready needs no restart: it is catching up, or waits for others.
          livenessProbe: { httpGet: { path: /healthz, port: http }, initialDelaySeconds: 20, timeoutSeconds: 5, failureThreshold: 6 }
          # Rolling updates and the disruption budget wait for this probe, which includes the node's coordinator.
          # With `or-serving`, a pod that serves stays in the Service when the coordinators lose their majority.
          readinessProbe: { httpGet: { path: '/syncedz?or-serving', port: http }, periodSeconds: 2, timeoutSeconds: 2 }
          resources:
            requests: { cpu: '1', memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /secret, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: secret
          secret: { secretName: catenary, defaultMode: 288 } # 0440
        # A backup into a pipe needs room here.
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: { app.kubernetes.io/name: catenary }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 50Gi } }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: catenary
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: catenary }
