package compose

import (
	"errors"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func wantErrorWith(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func TestSecretVariablesNameKeys(t *testing.T) {
	c := asCompose(t, webWith(`environment: {A: "secret://a", B: "secret://b", C: "secret://c", D: "secret://d"},
    secrets: [a, {source: b, target: c}, {source: c, target: /x}]`)+
		"secrets: {a: {external: true}, b: {external: true, name: real}, c: {external: true}}")
	listed, unlisted := api.FindSecretVariables(c.box("web"), c.box("web").Env)
	got := map[string]string{}
	for _, v := range listed {
		got[v.Name] = v.Secret.SecretName
	}
	wantEqual(t, "secrets", got, map[string]string{"A": "a", "B": "real", "C": "c"})
	wantEqual(t, "text", unlisted, []api.SecretVariable{{Index: 3, Name: "D", Reference: "d"}})
}

func TestDeclaredSecretMustBeListed(t *testing.T) {
	const secrets = "secrets: {a: {external: true, name: real}, b: {external: true, name: st_c}}"
	for _, semantics := range []Semantics{SwarmSemantics, ComposeSemantics} {
		for fields, want := range map[string]string{
			`environment: {P: "secret://a"}`:                             `<stdin>:3: services.web.environment.P: variable P would get the text "secret://a"`,
			`environment: ["P=secret://real"], secrets: [b]`:             "add a to services.web.secrets",
			`environment: ["P=secret://c"]`:                              "add b to services.web.secrets",
			`post_start: [{command: x, environment: {P: "secret://a"}}]`: "services.web: variable P would get",
		} {
			_, err := convertAs(t, semantics, webWith(fields)+secrets)
			if semantics == ComposeSemantics {
				wantErrorWith(t, err, want)
			} else if err != nil {
				t.Errorf("the stack file is refused: %v", err)
			}
		}
		c, err := convertAs(t, semantics, webWith(`environment: {P: "secret://vault/a", Q: "x secret://a"}`)+secrets)
		if err != nil {
			t.Fatal(err)
		}
		wantEqual(t, "other values", c.box("web").Env, []string{"P=secret://vault/a", "Q=x secret://a"})
	}
}

func TestSecretCommands(t *testing.T) {
	const file = `services:
  web:
    image: x
    secrets: [a, b]
    environment:
      A: secret://a
secrets:
  a: {driver: exec, driver_opts: {command: "vault get 'a b'"}}
  b: {driver: exec, driver_opts: {command: "vault get 'a b'"}}
`
	var ran [][]string
	printing := func(output string, err error) CommandRunner {
		return func(_ string, words []string) (secret.Bytes, error) {
			ran = append(ran, words)
			return secret.NewBytes([]byte(output)), err
		}
	}
	convert := func(in Input, text string) (*Stack, error) {
		ran = nil
		in.Name, in.Files, in.Stdin, in.Dir = "st", []string{"-"}, strings.NewReader(text), t.TempDir()
		p, err := Load(t.Context(), in)
		if err != nil {
			return nil, err
		}
		stack, err := p.Stack("st")
		if err != nil {
			return nil, err
		}
		return stack, stack.Refused()
	}
	allowed := printing("hunter2", nil)
	stack, err := convert(Input{RunSecretCommand: allowed}, file)
	if err != nil || string(stack.Secrets[1].Data) != "hunter2" || stack.Secrets[1].Driver != nil {
		t.Fatalf("%+v, %v", stack, err)
	}
	wantEqual(t, "commands", ran, [][]string{{"vault", "get", "a b"}})

	for _, tt := range []struct {
		in         Input
		file, want string
		runs       int
	}{
		{Input{}, file, `<stdin>:8: secrets.a.driver_opts.command: this would run "vault get 'a b'"`, 0},
		{Input{RunSecretCommand: allowed, Remote: true}, file, "commands never run", 0},
		{Input{RunSecretCommand: allowed, Alone: true}, file, "commands never run", 0},
		{Input{RunSecretCommand: allowed}, strings.ReplaceAll(file, "get", "| cat"), "write sh -c", 0},
		{Input{RunSecretCommand: allowed}, strings.ReplaceAll(file, "command", "cmd"), `unknown option "cmd"`, 0},
		{Input{RunSecretCommand: printing("", errors.New("exit status 2"))}, file, "vault failed: exit status 2", 1},
		{Input{RunSecretCommand: printing("\n", nil)}, file, "it printed nothing", 1},
		{Input{RunSecretCommand: printing("a\x00", nil)}, file, "<stdin>:6: services.web.environment.A: secret st_a cannot be", 1},
	} {
		_, err := convert(tt.in, tt.file)
		wantErrorWith(t, err, tt.want)
		wantEqual(t, "commands for "+tt.want, len(ran), tt.runs)
	}
}
