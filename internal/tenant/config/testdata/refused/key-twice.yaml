store: "memory:"
trust_annotations: true
store: "memory:"
