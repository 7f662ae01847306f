// Package models_test tests the turn loop against mocks that enforce each provider's rules, and holds the seeded simulation.
package models_test
