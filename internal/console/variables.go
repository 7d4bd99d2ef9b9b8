package console

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

const maskedValue = "••••••••"

var (
	credentialName  = lazyregexp.New(`(?i)passw|passphrase|secret|token|credential|webhook|authorization|(key|pass|pwd|salt|auth|dsn)s?(_|$)`)
	credentialValue = lazyregexp.New(`(?i):[^\s/@]+@|://\S+@|PRIVATE KEY|(password|pwd|secret|token|key)=`)
)

// looksLikeCredential reports whether pages mask a variable's value. In doubt, the value is masked.
func looksLikeCredential(name, value string) bool {
	isReference := strings.HasSuffix(name, "_FILE") || strings.HasPrefix(value, "secret://") && !strings.Contains(value, " ")
	return value != "" && !isReference && (credentialName().MatchString(name) || credentialValue().MatchString(value))
}

// maskVariable masks the value of NAME=VALUE if it looks like a credential.
func maskVariable(variable string) string {
	if name, value, _ := strings.Cut(variable, "="); looksLikeCredential(name, value) {
		return name + "=" + maskedValue
	}
	return variable
}

var notInShellName = lazyregexp.New(`\W`)

// commandWord is like shellWord, but turns a masked value into a required shell variable. A copy of the command then
// fails, instead of replacing a password with the mask.
func commandWord(word string) string {
	name, masked := strings.CutSuffix(word, "="+maskedValue)
	if !masked {
		return shellWord(word)
	}
	return shellWord(name+"=") + `"${VALUE_OF_` + notInShellName().ReplaceAllString(name, "_") + `:?}"`
}

func variableName(variable string) string {
	name, _, _ := strings.Cut(variable, "=")
	return name
}

// withUnixNewlines undoes the conversion of line breaks that browsers apply to forms.
func withUnixNewlines(text string) string {
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
}

// parseVariables reads one NAME=VALUE from each line. An error does not quote the line, which may be a password.
func parseVariables(text string) (variables []string, err error) {
	for i, entry := range strings.Split(withUnixNewlines(text), "\n") {
		entry = strings.TrimLeft(entry, " \t")
		if entry == "" || strings.HasPrefix(entry, "#") {
			continue
		}
		if name, _, ok := strings.Cut(entry, "="); !ok || name == "" || strings.ContainsAny(name, " \t") {
			return nil, errdefs.ErrInvalidArgument.WithMessage(fmt.Sprintf("invalid variable in line %d: must be NAME=VALUE", i+1))
		}
		variables = append(variables, entry)
	}
	return variables, nil
}

// variableField is an environment variable in the settings form. A masked value is not sent to the browser.
type variableField struct {
	Name, Value       string
	Masked, Multiline bool
}

func variableFields(env []string) (fields []variableField) {
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		field := variableField{Name: name, Masked: looksLikeCredential(name, value), Multiline: strings.ContainsAny(value, "\r\n")}
		if !field.Masked {
			field.Value = value
		}
		fields = append(fields, field)
	}
	return fields
}

// editVariables applies the form for variables. A field that the user has not touched keeps the variable as it is.
func editVariables(form url.Values, spec *swarm.ServiceSpec) (flags []string, err error) {
	added, err := parseVariables(form.Get("add"))
	if err != nil {
		return nil, err
	}
	container := spec.TaskTemplate.ContainerSpec
	var env, changed []string
	for i, field := range variableFields(container.Env) {
		if slices.Contains(form["remove"], field.Name) {
			flags = append(flags, "--env-rm", field.Name)
			continue
		}
		env = append(env, container.Env[i])
		key := "value." + strconv.Itoa(i)
		if value := withUnixNewlines(form.Get(key)); form.Has(key) && value != withUnixNewlines(field.Value) {
			changed = append(changed, field.Name+"="+value)
		}
	}
	for _, variable := range append(changed, added...) {
		env = setVariable(env, variable)
		flags = append(flags, "--env-add", maskVariable(variable))
	}
	container.Env = env
	return flags, nil
}

// setVariable replaces a variable at its position in the list, or appends it.
func setVariable(env []string, variable string) []string {
	for i := range env {
		if variableName(env[i]) == variableName(variable) {
			env[i] = variable
		}
	}
	if !slices.Contains(env, variable) {
		env = append(env, variable)
	}
	return env
}
