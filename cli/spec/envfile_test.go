package spec

import (
	"strings"
	"testing"
)

func TestLongLinesInEnvFile(t *testing.T) {
	longest := "A=" + strings.Repeat("x", maxEnvLine-2)
	if env, err := readEnv("B=1\r\n" + longest + "\r\n"); err != nil || len(env) != 2 || env[1] != longest {
		t.Errorf("the longest line: %d variables, %v", len(env), err)
	}
	if _, err := readEnv("B=1\n" + longest + "x\n"); err == nil || !strings.Contains(err.Error(), "line 2 is too long") {
		t.Errorf("a longer line: %v", err)
	}
}
