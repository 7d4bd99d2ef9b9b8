package compose

// Semantics selects the rules by which Compose files are read and converted. The same file means different things to
// docker stack deploy and to Docker Compose: for example, only Docker Compose reads .env and honors restart: "no".
type Semantics int

const (
	// SwarmSemantics gives the same specs as docker stack deploy. "shoal stack deploy" uses it by default.
	SwarmSemantics Semantics = iota
	// ComposeSemantics makes a project behave on the cluster as it does with docker compose up. "shoal up" uses it.
	ComposeSemantics
)
