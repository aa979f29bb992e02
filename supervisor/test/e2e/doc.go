// Package e2e tests the built programs as a user runs them.
//
// Most tests are testscript scripts in testdata, which run supctl against a cluster of supd dev. The function scripts in
// e2e_test.go lists the commands that the scripts can use. The tests in vm_test.go install supd on a host with systemd and
// in a virtual machine.
package e2e
