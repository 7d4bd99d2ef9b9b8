package main

import (
	"os"
	"strings"
	"testing"
)

func TestAcceptedBreaksHaveAnUpgradeStep(t *testing.T) {
	accepted, err := parseAccepted(acceptedText)
	if err != nil {
		t.Fatal(err)
	}
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	for test, reason := range accepted {
		if !strings.HasPrefix(reason, "upgrade-note:") {
			continue
		}
		if _, step, _ := strings.Cut(reason, "; step: "); step == "" || !strings.Contains(string(changelog), step) {
			t.Errorf("%s quotes no upgrade step of CHANGELOG.md: %s", test, reason)
		}
	}
}
