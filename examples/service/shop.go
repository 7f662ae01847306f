package main

import (
	"context"
	"fmt"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/secret"
)

type order struct {
	Number int `json:"number" jsonschema:"the order's number"`
}

func findOrder(_ context.Context, scope psych.Scope, in order) (string, error) {
	return fmt.Sprintf("Order %d of %s has shipped.", in.Number, scope.Tenant), nil
}

// vault stands in for your secret manager. It has one secret for each tenant, which a Spec can name as the credential
// of an MCP server.
type vault struct{}

var shopKeys = map[string]string{"acme": "key-of-acme", "globex": "key-of-globex"}

func (vault) Resolve(_ context.Context, scope psych.Scope, name string) (secret.Credential, error) {
	key, found := shopKeys[scope.Tenant]
	if !found || name != "shop-key" {
		return secret.Credential{}, failure.New(failure.KindCredentialNotFound, fmt.Sprintf("the vault has no secret %q for %s", name, scope.Tenant), nil)
	}
	// The identity must change whenever the value does, so use the secret's version.
	return secret.Credential{Value: secret.NewText(key), Identity: "version-1"}, nil
}
