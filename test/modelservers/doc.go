// Package modelservers runs agents on real Ollama and llama.cpp servers, over each model API.
//
// The servers load a model from package tinymodel, so nothing is downloaded. Each test runs in a network
// namespace that has only a loopback interface. The tests need Linux and are not built with the race detector.
//
// Run them with "make test-models", which installs the servers.
package modelservers
