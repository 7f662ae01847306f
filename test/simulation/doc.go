// Package simulation holds two simulations that run on a virtual clock and an in-memory network: one of the connection pool,
// and one of a whole cluster. Both check the runtime against what a stateful issuer and stateful MCP servers have received.
//
// A seed determines a case's settings and faults, but not the order of goroutines or the runtime's jitter. A failure may
// therefore not repeat, so it prints its trace, and "make test" leaves both simulations out. The flag -only gives every case
// the same faults, which finds a rare mistake sooner:
//
//	go test ./test/simulation -run TestClusterSimulation -strict -cases 200 -only 'kills,slow links'
//
// # The simulation of the pool
//
// "make simulate-pool" runs the real pool, connection, catalog and tokenrefresh actors together, in one or two runtimes that
// share their stores.
//
//	sim_test.go         the test, and the summary of both simulations
//	case_test.go        the faults and the settings of a case
//	play_test.go        the workload, and the faults that occur between requests
//	caller_test.go      the requests of a Run
//	process_test.go     a runtime, and the faults of its actors
//	stores_test.go      the token store, the secrets and the journal
//	issuer_test.go      the authorization server
//	login_test.go       the users' logins
//	server_test.go      an MCP server's authentication and routing
//	sessions_test.go    its sessions and streams
//	tools_test.go       its methods and tools
//	trace_test.go       the trace
//	invariants_test.go  the invariants, and their checks during a case
//	ending_test.go      the checks after the last fault
//	outage_test.go      the check for a storm of token requests
//	excuses_test.go     every exception to the invariants
//
// # The simulation of a cluster
//
// "make simulate-cluster" puts two to four whole nodes in front of the same issuer and servers. They execute real Runs on
// one shared journal, and the checks compare that journal with what the servers have executed. What is only best effort
// under severe faults, such as avoiding an unknown outcome or a login, is counted.
//
//	cluster_test.go         the test, and the course of a case
//	clusterfaults_test.go   the faults
//	clusternode_test.go     a node's start and exit, and its pauses
//	clustermember_test.go   its membership, in place of package cluster/node
//	clusterlink_test.go     its links, in place of Proto.Actor's gRPC transport
//	clusterstores_test.go   its access to the database
//	clusterusers_test.go    the users, and the scripts of their Runs
//	clustertools_test.go    the tools
//	clusterchecks_test.go   the invariants, and their checks during a case
//	clusterending_test.go   the checks after the last fault
package simulation
