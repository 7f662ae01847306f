//testenv:gate This package has no quick test.

// Package modelservers runs agents on real Ollama and llama.cpp servers.
//
// The tests of each model API load a model from package tinymodel, so they download nothing. TestTrainedModel downloads a
// trained model, and gives it tasks that need several steps. Each test runs in a network namespace that has only a
// loopback interface. The tests need Linux and are not built with the race detector.
//
// Run them with "make test-models", which installs the servers.
package modelservers
