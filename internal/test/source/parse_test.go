package source

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// otherParsers matches the functions that package cluster/lib/parse replaces.
var otherParsers = regexp.MustCompile(
	`\b(time\.ParseDuration|strconv\.ParseBool|units\.RAMInBytes|units\.FromHumanSize|\w*time\w*\.GetTimestamp)\b`)

// machineInput lists the files that may use otherParsers, because shoal's syntax for users does not apply to their values.
var machineInput = map[string]string{
	"cluster/lib/parse/parse.go":            "it is the parser",
	"service/nodes/clusterapi/logdriver.go": "the engine reads the values, so they must have its syntax",
	"service/compose/encrypted/sops.go":     "sops writes the values",
	"task/builder/buildkit/grpc.go":         "BuildKit's client writes the header",
	"task/docker/listening.go":              "shoal writes the container's labels",
	"task/docker/earlycheck.go":             "shoal writes the container's labels",
}

// TestUserInputHasOneParser keeps durations, sizes and booleans from having a different syntax in each place.
func TestUserInputHasOneParser(t *testing.T) {
	t.Chdir(repositoryTop)
	found := map[string]bool{}
	err := filepath.WalkDir(".", func(file string, _ fs.DirEntry, err error) error {
		file = filepath.ToSlash(file)
		isTest := strings.HasSuffix(file, "_test.go") || within(file, "internal/test")
		if err != nil || !strings.HasSuffix(file, ".go") || isTest || within(file, "bin") {
			return err
		}
		source, err := os.ReadFile(file)
		if use := otherParsers.Find(source); use != nil {
			found[file] = true
			if machineInput[file] == "" {
				t.Errorf("%s uses %s: use package cluster/lib/parse, or list the file in machineInput", file, use)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for file := range machineInput {
		if !found[file] {
			t.Errorf("%s no longer needs its entry in machineInput", file)
		}
	}
}
