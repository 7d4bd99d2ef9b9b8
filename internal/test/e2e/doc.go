// Package e2e contains end-to-end tests: a real shoal daemon on a real Docker
// engine, used through its command line and the stock Docker CLI, while
// processes are killed and data is damaged. They need Linux and root, and run only
// in `make test-all` and `make e2e`, or if -run names them.
package e2e
