# Takes a backup every day, into the volume of backup-claim.yaml. See docs/operating/BACKUP.md.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: catenary-backup
spec:
  # The alert CatenaryBackupOverdue expects one backup a day.
  schedule: '0 3 * * *'
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A backup that hangs must not hold up the next one.
      activeDeadlineSeconds: 43200 # 12 hours
      backoffLimit: 3
      # Status 3 leaves an incomplete backup, and each further try would add one.
      podFailurePolicy:
        rules:
          - { action: FailJob, onExitCodes: { operator: In, values: [3] } }
      template:
        metadata:
          # With the nodes' label, the Services, the disruption budget and the anti-affinity would take it for a node.
          labels: { app.kubernetes.io/name: catenary-backup }
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            runAsGroup: 1000
            fsGroup: 1000
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: backup
              image: catenary
              args: [backup, /backups, --keep=7]
              env:
                - name: NAMESPACE
                  valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
                - { name: DOMAIN, value: $(NAMESPACE).svc.cluster.local }
                - { name: CATENARY_URL, value: 'catenarys://catenary-0.catenary.$(DOMAIN),catenary-1.catenary.$(DOMAIN),catenary-2.catenary.$(DOMAIN)' }
                - { name: CATENARY_SECRET_FILE, value: /secret/cluster.secret }
              resources:
                requests: { cpu: 250m, memory: 512Mi }
                limits: { memory: 2Gi }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: secret, mountPath: /secret, readOnly: true }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: catenary-backups }
            - name: secret
              secret: { secretName: catenary, defaultMode: 288 } # 0440
