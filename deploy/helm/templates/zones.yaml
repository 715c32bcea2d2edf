{{- /*
The preference is a setting of the running cluster, so a Job sets it. It is no hook, because Helm would wait for it, and
the nodes may still wait for their secrets. A Job cannot be changed, so its name has a checksum of its pod.
*/ -}}
{{- define "waystation.zones.pod" -}}
{{- $args := list "zones" "prefer" -}}
{{- range .Values.placement.preferredZones | default (list "--none") }}{{ $args = append $args (include "waystation.text" .) }}{{ end -}}
metadata:
  {{- include "waystation.podMetadata" (list . "zones" .Values.updateCheck) | nindent 2 }}
spec:
  serviceAccountName: {{ include "waystation.fullname" . }}
  {{- include "waystation.podDefaults" . | nindent 2 }}
  restartPolicy: OnFailure
  containers:
    - name: prefer
      {{- include "waystation.containerDefaults" . | nindent 6 }}
      args: {{ toJson $args }}
      resources:
        requests: {cpu: 10m, memory: 64Mi}
        limits: {memory: 128Mi}
  {{- include "waystation.client" (dict "root" . "values" .Values.updateCheck "key" (include "waystation.firstKey" .)) | indent 2 }}
{{- end -}}

{{- if and (kindIs "slice" .Values.placement.preferredZones) (not .Values.stopped) -}}
{{- $pod := include "waystation.zones.pod" . -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "waystation.fullname" . }}-zones-{{ sha256sum $pod | trunc 8 }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "waystation.labels" (list . "zones") | nindent 4 }}
spec:
  backoffLimit: 300  # about a day, in which the nodes start or are updated
  template:
    {{- $pod | nindent 4 }}
{{- end }}
