// Command helpdesk is the ticket server of the application that README.md builds. It serves tickets over
// MCP at /mcp, and a scripted model at /v1 so that the application runs without an API key.
//
// The agent itself is the YAML and Markdown files in this directory. To run it from here:
//
//	go run . &
//	runtime token --scope acme/ann --into tokens.yaml
//	runtime serve
//
// Then paste the token into http://127.0.0.1:8080/console/ and send "Summarize yesterday's tickets."
package main

import (
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"
	_ "time/tzdata" // the host may have no zone database
)

func main() {
	address := flag.String("listen", "127.0.0.1:7071", "the address to listen on")
	zone := flag.String("time-zone", "Europe/Berlin", "the time zone of the tickets' dates")
	flag.Parse()
	fmt.Fprintln(os.Stderr, "helpdesk:", serve(*address, *zone))
	os.Exit(1)
}

func serve(address, zoneName string) error {
	zone, err := time.LoadLocation(zoneName)
	if err != nil {
		return err
	}
	routes := http.NewServeMux()
	routes.Handle("/mcp", newDesk(zone))
	routes.HandleFunc("POST /v1/chat/completions", serveCompletion)
	listener, err := net.Listen("tcp", address) //nolint:noctx // it listens until the process exits
	if err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "tickets at http://%[1]s/mcp, scripted model at http://%[1]s/v1\n", listener.Addr())
	return (&http.Server{Handler: routes, ReadHeaderTimeout: 10 * time.Second}).Serve(listener)
}
