package source

import (
	"log"
	"os"
	"testing"
)

// TestMain changes to the top of the repository, because the checks name files by their paths from there.
func TestMain(m *testing.M) {
	if err := os.Chdir("../../.."); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
