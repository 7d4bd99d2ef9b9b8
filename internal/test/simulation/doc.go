// Package simulation tests all features together, in a simulated cluster. Its test plays the stories in
// testdata/stories, and cmd/simulate plays new random stories. DESIGN.md describes the parts.
package simulation
