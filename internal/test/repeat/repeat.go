// Package repeat chooses how often a test repeats a random or costly scenario.
package repeat

import (
	"os"
	"strconv"
	"testing"
)

// Times returns short if the tests run with -short, N times soak with SHOAL_SOAK=N, and otherwise full.
func Times(short, full, soak int) int {
	if n, _ := strconv.Atoi(os.Getenv("SHOAL_SOAK")); n > 0 {
		return n * soak
	}
	if testing.Short() {
		return short
	}
	return full
}
