version: v2
plugins:
  - local: ["go", "run", "google.golang.org/protobuf/cmd/protoc-gen-go"] # "go tool" would compile it with other flags than the Makefile's
    out: messages
    opt: paths=source_relative
