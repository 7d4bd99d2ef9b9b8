package compose

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestSecondLoadKeepsAPipedSecret(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	pipe, writer, err := os.Pipe()
	check(err)
	defer pipe.Close()
	_, err = writer.WriteString("password")
	check(errors.Join(err, writer.Close()))
	file := fmt.Sprintf("services: {web: {image: app, secrets: [key]}}\nsecrets: {key: {file: /dev/fd/%d}}", pipe.Fd())
	in := Input{Name: "shop", Dir: t.TempDir(), Semantics: ComposeSemantics}
	check(os.WriteFile(filepath.Join(in.Dir, "compose.yaml"), []byte(file), 0o600))
	in.Discovery, err = Discover(in)
	check(err)
	for range 2 {
		project, err := Load(t.Context(), in)
		check(err)
		stack, err := project.Stack("shop")
		check(err)
		wantEqual(t, "secret", string(stack.Secrets[0].Data), "password")
	}
}
