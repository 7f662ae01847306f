package schemas

import _ "embed" // for go:embed

//go:generate env UPDATE_SCHEMAS=1 go test -count=1 -run TestSchema_IsCurrent ../spec ../internal/tenant/config ../internal/turn/evalcase

// Spec is the JSON Schema of a Spec.
//
//go:embed spec.schema.json
var Spec string

// Config is the JSON Schema of a configuration file.
//
//go:embed config.schema.json
var Config string

// Case is the JSON Schema of an evaluation case.
//
//go:embed case.schema.json
var Case string
