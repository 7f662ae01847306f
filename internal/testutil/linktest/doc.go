// Package linktest creates certificate authorities and node certificates for tests.
//
// [NewCA] creates an authority, and [CA.Files] writes the files that one node needs. Use [Certificate] for
// invalid certificates: expired, with the wrong usage or for another host. The system's certificates are not
// used, and temporary files are removed with the test.
package linktest
