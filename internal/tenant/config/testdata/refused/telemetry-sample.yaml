telemetry:
  otlp: http://127.0.0.1:4318
  sample: 0
