// Package tenants_test tests what operators and admins rely on: authorization, budgets, retention, erasure, the stores and the memory budget.
package tenants_test
