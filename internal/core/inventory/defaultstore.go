package inventory

// DefaultStore is the SQLite file, next to the configuration, that holds durable Runs if no store is configured.
const DefaultStore = "psych.db"
