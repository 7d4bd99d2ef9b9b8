package compose

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
)

// TestSavedByOthers checks that env files are parsed identically in all the encodings in which editors save them.
func TestSavedByOthers(t *testing.T) {
	const text = "# ours\nTAG=1.27\nNAME=größer\n"
	wide := []byte{0xFF, 0xFE}
	for _, unit := range utf16.Encode([]rune(text)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	for name, data := range map[string]string{
		"as written": text, "with a mark": "\ufeff" + text, "UTF-16": string(wide),
		"Windows": strings.ReplaceAll(text, "\n", "\r\n"), "old Mac": strings.ReplaceAll(text, "\n", "\r"), "no last line break": strings.TrimSpace(text),
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "app.env"), []byte(data), 0o600); err != nil {
				t.Fatal(err)
			}
			stack, _ := loadStack(t, Input{Name: "st", Files: []string{"-"}, Dir: dir, EnvFiles: []string{"app.env"}, Stdin: strings.NewReader(
				"services: {short: {image: 'x:$TAG', env_file: app.env}, long: {image: x, env_file: [{path: app.env}]}}")})
			if image := stack.Services[1].Spec.TaskTemplate.ContainerSpec.Image; image != "x:1.27" {
				t.Errorf("with --env-file: image %q", image)
			}
			for _, service := range stack.Services {
				if env := strings.Join(service.Spec.TaskTemplate.ContainerSpec.Env, " "); env != "NAME=größer TAG=1.27" {
					t.Errorf("env_file, %s form: %q", service.Key, env)
				}
			}
		})
	}
}

func TestBlanks(t *testing.T) {
	name, got, err := Blanks([]byte(`
name: shop
services: {web: {image: "app:${TAG:-1.2}$$HOME", command: [$A, "${B?must be}${C:-${D}}", "$", "${", "${TAG}"]}}
secrets: {key: {environment: KEY}}
configs: {conf: {environment: $A}}
`))
	want := []Variable{{Name: "TAG", Default: "1.2"}, {Name: "A"}, {Name: "B"}, {Name: "C", Default: "${D}"}, {Name: "D"}, {Name: "KEY", Secret: true}}
	if err != nil || name != "shop" || !slices.Equal(got, want) {
		t.Errorf("got %s %+v, want %+v, %v", name, got, want, err)
	}
}
