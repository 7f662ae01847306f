// Eino serves the chat of the benchmark group "servers" with CloudWeGo's eino: a graph of its OpenAI model and its tools
// node, with mcp-go as the MCP client.
//
// Eino stores a graph's state only when the graph is interrupted, so this program commits the messages itself, as the
// floor does. It does not continue an interrupted chat, and has no authentication, tenants, limits or validation.
//
// Its arguments are the URLs of the database, the model and the MCP server. It prints its own URL, and exits when its
// standard input closes. It is a module of its own, so that only this measurement needs eino.
package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
)

func main() {
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: eino DATABASE MODEL TOOLS")
		os.Exit(2)
	}
	err := serve(context.Background(), os.Args[1], os.Args[2], os.Args[3])
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

func serve(ctx context.Context, database, model, tools string) error {
	store, err := openStore(ctx, database)
	if err != nil {
		return err
	}
	agent, err := newAgent(ctx, model, tools)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(0)
	}()
	handler := &server{store, agent}
	http.Handle("POST /v1/runs", handler)
	http.Handle("POST /v1/conversations/{chat}/messages", handler)
	fmt.Printf("http://%s\n", listener.Addr())
	return http.Serve(listener, nil)
}
