{{/* Kubernetes appends a hash to a StatefulSet's name in a label of at most 63 characters. */}}
{{- define "psych.name" -}}
{{ regexReplaceAll "-+$" (.Release.Name | replace "." "-" | trunc 52) "" }}
{{- end }}

{{- define "psych.selector" -}}
app.kubernetes.io/name: psych
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Identifies a pod's image. A label cannot hold the image's name. */}}
{{- define "psych.imageLabel" -}}
psych-image: {{ .Values.image | sha256sum | trunc 16 | quote }}
{{- end }}

{{- define "psych.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "psych.selector" . | nindent 2 }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
  helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{/* The DNS domain of the pods. */}}
{{- define "psych.domain" -}}
{{ include "psych.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.cluster.domain }}
{{- end }}

{{- define "psych.defaults" -}}
specs: /etc/psych/specs
secrets: {file: /etc/psych/secrets/secrets.yaml, token_key: token-key, identity_key: identity-key}
http: {listen: ":8080", behind_proxy: true, tokens: /etc/psych/secrets/tokens.yaml}
serve: {drain: {{ int .Values.drainSeconds }}s}
{{- if .Values.cluster.enabled }}
store: ${DATABASE_URL}
token_store: ${DATABASE_URL}
cluster:
  node: ${POD_NAME}
  listen: ":7701"
  control: ":7702"
  advertise: ${POD_NAME}.{{ include "psych.domain" . }}:7701
  tls:
    ca: /etc/psych/tls/ca.pem
    certificate: /etc/psych/tls/${POD_NAME}.pem
    key: /etc/psych/tls/${POD_NAME}-key.pem
{{- else }}
store: sqlite:/var/lib/psych/psych.db
token_store: sqlite:/var/lib/psych/tokens.db
{{- end }}
{{- end }}

{{- define "psych.config" -}}
{{- if dig "serve" "drain" "" .Values.config }}
{{- fail "set drainSeconds instead of config.serve.drain, so that the termination grace period matches" }}
{{- end }}
{{- $config := mergeOverwrite (include "psych.defaults" . | fromYaml) .Values.config }}
{{- /* In Helm, null removes a default. The runtime rejects an empty token_key, so omit the key. */}}
{{- if and (kindIs "map" $config.secrets) (kindIs "invalid" $config.secrets.token_key) }}
{{- $_ := unset $config.secrets "token_key" }}
{{- end }}
{{- toYaml $config }}
{{- end }}

{{- define "psych.httpPort" -}}
{{ (include "psych.config" . | fromYaml).http.listen | splitList ":" | last }}
{{- end }}

{{- define "psych.scheme" -}}
{{ dig "http" "tls" "certificate" "" .Values.config | empty | ternary "HTTP" "HTTPS" }}
{{- end }}

{{/* Mixing a default with the user's value could put the request above the limit. */}}
{{- define "psych.resources" -}}
{{- $resources := .Values.resources | default dict | deepCopy }}
{{- if and .Values.memory (not ($resources.requests).memory) (not ($resources.limits).memory) }}
{{- $_ := mergeOverwrite $resources (dict "requests" (dict "memory" .Values.memory) "limits" (dict "memory" .Values.memory)) }}
{{- end }}
{{- toJson $resources }}
{{- end }}
