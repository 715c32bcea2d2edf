{{- if .Values.backup.enabled -}}
{{- $backup := .Values.backup -}}
{{- include "waystation.store.check" (list "backup" $backup) -}}
{{- if or (and $backup.sse $backup.claimName) (and $backup.sseKmsKeyId (not (hasPrefix "aws:kms" (default "" $backup.sse)))) -}}
{{- fail "backup.sse needs backup.s3.url, and backup.sseKmsKeyId needs backup.sse aws:kms or aws:kms:dsse" -}}
{{- end -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "waystation.fullname" . }}-backup
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "waystation.labels" (list . "backup") | nindent 4 }}
spec:
  schedule: {{ quote $backup.schedule }}
  {{- with $backup.timeZone }}
  timeZone: {{ quote . }}
  {{- end }}
  concurrencyPolicy: Forbid
  {{- /* After a recovery, each run would delete a backup from before the loss. */}}
  {{- if or .Values.stopped (.Values.recover).node }}
  suspend: true
  {{- end }}
  jobTemplate:
    spec:
      backoffLimit: 2
      # The command waits for nodes that are down, and a Job that never ends would block all later ones.
      activeDeadlineSeconds: {{ int $backup.timeoutSeconds }}
      template:
        metadata:
          {{- include "waystation.podMetadata" (list . "backup" $backup) | nindent 10 }}
        spec:
          serviceAccountName: {{ include "waystation.backup.serviceAccount" . }}
          {{- include "waystation.podDefaults" . | nindent 10 }}
          restartPolicy: Never
          # Long enough to delete an unfinished backup.
          terminationGracePeriodSeconds: 45
          containers:
            - name: backup
              {{- include "waystation.containerDefaults" . | nindent 14 }}
              args:
                - backup
                - {{ printf "--to=%s" (include "waystation.store.path" $backup) | quote }}
                {{- include "waystation.store.args" $backup | indent 16 }}
                {{- with $backup.sse }}
                - --s3-sse={{ . }}
                {{- end }}
                {{- with $backup.sseKmsKeyId }}
                - {{ print "--s3-sse-kms-key-id=" . | quote }}
                {{- end }}
                {{- with $backup.keep }}
                - --keep={{ int . }}
                {{- end }}
                {{- with $backup.keepFor }}
                - --keep-for={{ . }}
                {{- end }}
              resources:
                {{- toYaml $backup.resources | nindent 16 }}
          {{- $client := dict "root" . "values" $backup "key" (include "waystation.backupKey" .) "env" (include "waystation.store.env" $backup) }}
          {{- $_ := set $client "mounts" (include "waystation.store.volumeMounts" (list $backup false)) }}
          {{- $_ := set $client "volumes" (include "waystation.store.volumes" (list $backup false)) }}
          {{- include "waystation.client" $client | indent 10 }}
{{- end }}
