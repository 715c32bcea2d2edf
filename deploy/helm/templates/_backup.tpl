{{/* The helpers for a store of backups take .Values.backup or .Values.restore. */}}
{{- define "waystation.store.path" -}}
{{ .s3.url | default "/backups" }}
{{- end -}}

{{- define "waystation.store.args" -}}
{{- with .s3.endpoint }}
- {{ printf "--s3-endpoint=%s" . | quote }}
{{- end }}
{{- with .s3.region }}
- {{ printf "--s3-region=%s" . | quote }}
{{- end }}
{{- if .s3.caSecretName }}
- --s3-ca=/etc/waystation/s3/ca.crt
{{- end }}
{{- end -}}

{{/* The secrets are optional so that a restored node still starts after they are deleted. The command names a missing credential. */}}
{{- define "waystation.store.env" -}}
{{- with $secret := .s3.secretName }}
{{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" "AWS_SESSION_TOKEN" }}
- name: {{ . }}
  valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: {{ . }}, optional: true}}
{{- end }}
{{- end }}
{{- end -}}

{{/* Without an account of its own, the CronJob has the nodes', to which a release may have bound rights. */}}
{{- define "waystation.backup.serviceAccount" -}}
{{- $own := .Values.backup.serviceAccount -}}
{{ include "waystation.fullname" . }}{{ if or ($own).create ($own).annotations }}-backup{{ end }}
{{- end -}}

{{/* These two take (list VALUES READ_ONLY). */}}
{{- define "waystation.store.volumeMounts" -}}
{{- if (first .).claimName }}
- {name: backups, mountPath: /backups, readOnly: {{ last . }}}
{{- end }}
{{- if (first .).s3.caSecretName }}
- {name: s3-ca, mountPath: /etc/waystation/s3, readOnly: true}
{{- end }}
{{- end -}}

{{- define "waystation.store.volumes" -}}
{{- with (first .).claimName }}
- name: backups
  persistentVolumeClaim: {claimName: {{ quote . }}, readOnly: {{ last $ }}}
{{- end }}
{{- with (first .).s3.caSecretName }}
- name: s3-ca
  secret:
    secretName: {{ quote . }}
    items: [{key: ca.crt, path: ca.crt}]
    optional: true
{{- end }}
{{- end -}}

{{/*
Every pod runs this at every start. Only the first pod restores, only into an empty volume, and only once all
other pods have answered that they have no cluster. They never create one, because they get no --bootstrap-expect.
*/}}
{{- define "waystation.restore.container" -}}
{{- $name := include "waystation.fullname" . -}}
{{- $peers := list -}}
{{- range untilStep 1 (int .Values.replicas) 1 -}}
{{- $peers = append $peers (printf "%s-%d.%s:7401" $name . (include "waystation.nodesDomain" $)) -}}
{{- end -}}
- name: restore
  {{- include "waystation.containerDefaults" . | nindent 2 }}
  args:
    - restore
    - {{ printf "--from=%s" (include "waystation.store.path" .Values.restore) | quote }}
    {{- include "waystation.store.args" .Values.restore | indent 4 }}
    - --data-dir={{ include "waystation.dataDir" . }}
    - --name=$(POD_NAME)
    - {{ get .Values.settings "cluster-name" | default "waystation" | include "waystation.text" | print "--cluster-name=" | quote }}
    - --if-empty
    - --only-on={{ $name }}-0
    {{- with $peers }}
    - --peers={{ join "," . }}
    {{- end }}
    {{- with .Values.restore.retention }}
    - --retention={{ . }}
    {{- end }}
    {{- with .Values.restore.name }}
    - {{ quote . }}
    {{- end }}
  env:
    - name: POD_NAME
      valueFrom: {fieldRef: {fieldPath: metadata.name}}
    {{- include "waystation.store.env" .Values.restore | indent 4 }}
    {{- include "waystation.entries" .Values.extraEnv | indent 4 }}
  resources:
    {{- toYaml .Values.resources | nindent 4 }}
  volumeMounts:
    - {name: data, mountPath: /data}
    {{- include "waystation.store.volumeMounts" (list .Values.restore true) | indent 4 }}
    {{- include "waystation.entries" .Values.extraVolumeMounts | indent 4 }}
{{- end -}}

{{/* Fails unless the values name one store. Takes (list KEY VALUES). */}}
{{- define "waystation.store.check" -}}
{{- $key := first . -}}
{{- with last . -}}
{{- if eq (empty .claimName) (empty .s3.url) -}}
{{- fail (printf "%s.enabled: set either %[1]s.claimName or %[1]s.s3.url (docs/backups.md)" $key) -}}
{{- else if and .claimName (or .s3.endpoint .s3.region .s3.secretName .s3.caSecretName) -}}
{{- fail (printf "%s.s3 has no effect with %[1]s.claimName: remove one of them" $key) -}}
{{- end -}}
{{- end -}}
{{- end -}}
