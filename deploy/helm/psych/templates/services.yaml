apiVersion: v1
kind: Service
metadata:
  name: {{ include "psych.name" . | quote }}
  {{- include "psych.metadata" . | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "psych.selector" . | nindent 4 }}
    {{- with .Values.service.onlyImage }}
    {{- if ne . $.Values.image }}
    {{- fail (printf "service.onlyImage is %s, but image is %s, so the Service would lose all pods; set service.onlyImage=\"\" until a pod with the new image is ready" . $.Values.image) }}
    {{- end }}
    {{- include "psych.imageLabel" $ | nindent 4 }}
    {{- end }}
  ports:
    - {name: http, port: {{ .Values.service.port }}, targetPort: http}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "psych.name" . }}-peers
  {{- include "psych.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  # Peers must reach a node while it joins or drains, and it is unready then.
  publishNotReadyAddresses: true
  selector:
    {{- include "psych.selector" . | nindent 4 }}
  {{- if .Values.cluster.enabled }}
  ports:
    - {name: peers, port: 7701}
    - {name: control, port: 7702}
  {{- end }}
