package api

import "strings"

// PublicProblem returns the problem message without the output of the --address-command. Nodes that run
// earlier releases include that output, in the form "/PATH: exit status N: OUTPUT".
func (h HeldAddr) PublicProblem() string {
	if !strings.HasPrefix(h.Problem, "/") {
		return h.Problem
	}
	_, rest, _ := strings.Cut(h.Problem, ": ")
	failure, _, _ := strings.Cut(rest, ": ")
	if !strings.HasPrefix(failure, "exit status ") {
		failure = "no exit status"
	}
	return AddressCommandProblem(failure)
}
