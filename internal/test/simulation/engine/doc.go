// Package engine simulates a Docker Engine. It serves the engine's HTTP API, so the code that talks to Docker in
// production runs unchanged, and it answers with the status codes and error texts of Docker 28.
//
// No process runs in a container. An App says what the container's application does and when, and timers play it.
// Volumes are real directories, because volume replication and backups read and write them.
//
// A request for a route that is not implemented gets status 501 and is reported as an Event of kind Unsupported,
// so that a gap in the simulation does not pass for a failure of the engine.
package engine
