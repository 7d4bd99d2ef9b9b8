package cli

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestLargeInputIsRefused checks that the error for an oversized input file names the flag, the file and the
// size limit.
func TestLargeInputIsRefused(t *testing.T) {
	startHostileAPI(t)
	t.Chdir(t.TempDir())
	large := bytes.Repeat([]byte("x"), 4<<20+1)
	aliases := "allow: [&a " + strings.Repeat("x", 100_000) + strings.Repeat(", *a", 200) + "]"
	for name, content := range map[string][]byte{"large": large, "role.yml": []byte(aliases), "stack.yml": []byte("{}")} {
		if err := os.WriteFile(name, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const file = "large is larger than the limit of 4 MiB"
	for line, want := range map[string][]string{
		"backup save --passphrase-file large out":                            {"--passphrase-file", file},
		"swarm ca --rotate --ca-cert large":                                  {"--ca-cert", file},
		"swarm update --external-ca protocol=cfssl,url=x,cacert=large":       {"--external-ca", file},
		"service create --env-file large web":                                {"--env-file", file},
		"stack config -c stack.yml --env-file large":                         {"--env-file", file},
		"stack config -c large":                                              {file},
		"policy set p --signed-by large":                                     {"--signed-by", file},
		"-H tcp://127.0.0.1:9 --tlscacert large --tlscert a --tlskey b info": {"--tlscacert", file},
		"secret create s large":                                              {"large is larger than the limit of 2 MiB"},
		"secret create s -":                                                  {"stdin is larger than the limit of 2 MiB"},
		"registry login -u ann --password-stdin registry.test":               {"--password-stdin", "stdin is larger than the limit of 64 KiB"},
		"role set r role.yml":                                                {"role.yml: more than 16 MiB after expanding YAML aliases"},
	} {
		var out bytes.Buffer
		code := App{}.Run(t.Context(), append([]string{"shoal"}, strings.Fields(line)...), bytes.NewReader(large), &out, &out)
		for _, text := range want {
			if code == 0 || !strings.Contains(out.String(), text) {
				t.Errorf("%s: exit code %d, %.300q; want %q", line, code, out.String(), text)
			}
		}
	}
}

// TestFilesAreReadWithALimit fails if the source code contains a new, unreviewed call that can read a file or
// stdin without a size limit.
func TestFilesAreReadWithALimit(t *testing.T) {
	unlimited := []string{
		"os.ReadFile", "os.Open", "io.ReadAll", "bufio.NewReader", "tls.LoadX509KeyPair", "client.WithTLSClientConfig", "yaml.Unmarshal", "yaml.NewDecoder",
	}
	// reviewed maps a file name and a function call to the reason why that call is safe.
	reviewed := map[string]string{
		"cli/access/audit.go: bufio.NewReader":                "reads the daemon's response",
		"cli/access/role.go: yaml.NewDecoder":                 "after compose.CheckAliases",
		"service/buildcontext/context.go: os.Open":            "streamed, within the limits of a context",
		"cli/multiplex/server.go: bufio.NewReader":            "peeks at the offer, and streams the rest",
		"cli/command/greeting.go: bufio.NewReader":            "stops at maxGreeting",
		"service/compose/encrypted/encrypted.go: io.ReadAll":  "decrypts what is in memory",
		"service/compose/encrypted/yaml.go: yaml.NewDecoder":  "refuses aliases",
		"service/compose/portable.go: yaml.Unmarshal":         "reads its own output",
		"service/compose/size.go: yaml.NewDecoder":            "measures aliases",
		"service/compose/source.go: yaml.NewDecoder":          "measures aliases",
		"service/compose/write.go: yaml.Unmarshal":            "reads its own output",
		"internal/console/deploy.go: io.ReadAll":              "a part of a limited request",
		"cli/dockersocket.go: os.ReadFile":                    "a file that shoal wrote",
		"cli/login/dockerfiles.go: os.ReadFile":               "Docker's own configuration",
		"cli/login/login.go: os.ReadFile":                     "files that shoal wrote",
		"cli/login/restore.go: os.ReadFile":                   "a file that shoal wrote",
		"cli/swarm/backupseal.go: os.Open":                    "streamed",
		"cli/maintenance/upgrade.go: os.Open":                 "streamed",
		"cli/swarmimport/journal.go: os.ReadFile":             "a file that shoal wrote",
		"cli/swarmimport/secrets.go: os.ReadFile":             "secrets that Docker has mounted",
		"service/deploy/buildread.go: os.Open":                "read through io.LimitReader",
		"service/compose/projectdir/parts.go: os.Open":        "streamed",
		"service/compose/projectdir/windowsmodes.go: os.Open": "reads only the first bytes",
	}
	t.Chdir("..")
	found := map[string]bool{}
	check := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(file) {
			name, args := calledFunction(n)
			if !slices.Contains(unlimited, name) {
				continue
			}
			if inner, _ := calledFunction(args[0]); inner == "io.LimitReader" {
				continue
			}
			call := filepath.ToSlash(path) + ": " + name
			found[call] = true
			if reviewed[call] == "" {
				t.Errorf("%s has no size limit: use package bounded, or compose.CheckAliases for YAML, or list the call here with a reason", call)
			}
		}
		return nil
	}
	for _, folder := range []string{"cli", "service/compose", "service/deploy", "service/buildcontext", "internal/console"} {
		if err := filepath.WalkDir(folder, check); err != nil {
			t.Fatal(err)
		}
	}
	for call := range reviewed {
		if !found[call] {
			t.Errorf("%s has moved or is gone: update its entry", call)
		}
	}
}

// calledFunction returns the function name, such as os.Open, and the arguments of a call expression. For
// other syntax tree nodes it returns an empty name.
func calledFunction(n ast.Node) (string, []ast.Expr) {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return "", nil
	}
	return types.ExprString(call.Fun), call.Args
}
