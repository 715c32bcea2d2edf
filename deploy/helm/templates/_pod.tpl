{{/*
The metadata of a pod. Takes (list . COMPONENT VALUES), where VALUES has podLabels and podAnnotations. It leaves out
the chart's version, which would restart the nodes for no other change.
*/}}
{{- define "waystation.podMetadata" -}}
{{- $own := include "waystation.selector" (slice . 0 2) | fromYaml -}}
labels:
  {{- include "waystation.texts" (list $own (last .).podLabels (first .).Values.commonLabels) | nindent 2 }}
{{- include "waystation.annotations" (last .).podAnnotations }}
{{- end -}}

{{/* The lines of a pod's spec that all pods share. No pod calls the Kubernetes API. */}}
{{- define "waystation.podDefaults" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.placement.nodeSelector }}
nodeSelector:
  {{- include "waystation.texts" (list .) | nindent 2 }}
{{- end }}
{{- with .Values.placement.tolerations }}
tolerations:
  {{- include "waystation.entries" . | trim | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The lines that all containers share. */}}
{{- define "waystation.containerDefaults" -}}
image: {{ include "waystation.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{/*
Sidecars, as entries of initContainers. An ordinary container would keep a Job from ending, and would stop while its
node still waits for --stop-wait. Takes (list . SIDECARS).
*/}}
{{- define "waystation.sidecars" -}}
{{- range last . }}
{{- if semverCompare "<1.29.0-0" (first $).Capabilities.KubeVersion.Version }}
{{- fail (printf "sidecars need Kubernetes 1.29 or later: remove %s, or give `helm template` the right --kube-version" .name) }}
{{- end }}
{{ merge (dict "restartPolicy" "Always") . | list | toYaml }}
{{- end }}
{{- end -}}

{{/* Further entries of a list, each on a new line. An entry's value becomes text. Takes them. */}}
{{- define "waystation.entries" -}}
{{- range $entry := deepCopy (default list .) }}
{{- if not (kindIs "invalid" .value) }}{{ $_ := set $entry "value" (include "waystation.text" .value) }}{{ end }}
{{ toYaml (list $entry) }}
{{- end }}
{{- end -}}

{{/* The variables with which a command finds the CA and its key. Takes (list . FILE). */}}
{{- define "waystation.credentials.env" -}}
{{- if not (first .).Values.insecure }}
- name: WAYSTATION_TLS_CA
  value: /etc/waystation/tls/ca.crt
- name: WAYSTATION_KEY_FILE
  value: /etc/waystation/keys/{{ last . }}
{{- end }}
{{- end -}}
