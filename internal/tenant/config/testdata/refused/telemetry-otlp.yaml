telemetry: {otlp: "127.0.0.1:4318"}
