package command

import "shoal/internal/secret"

// Checkout is the commit that a command deploys. Its process sees no other files than those of the commit and has no
// variables, and the nodes have none of these files.
type Checkout struct {
	// Source names the repository and the commit.
	Source string
	// AgeKeys decrypt its files, in the format of age's key files.
	AgeKeys secret.Value
	// Began is set once the commit has passed all checks, and the command changes the cluster.
	Began bool
}
