package golden

import (
	"reflect"
	"regexp"
	"strings"
)

// secretName matches the names of fields that usually hold a secret.
var secretName = regexp.MustCompile(`(?i)(secret|password|passphrase|token|credential|auth|login|key|keypem)s?$`)

const (
	publicKey  = "a public key, or its ID"
	secretsRef = "the name of a secret"
	shownOnce  = "the answer that shows a new secret to its owner"
)

// notSecret lists the fields whose names suggest a secret but that are safe to print, each with the reason.
var notSecret = map[string]string{
	"api.AppLogins.Key":            publicKey,
	"api.AuditEntry.Credential":    "the ID of a token",
	"api.BackupTarget.S3AccessKey": "the ID of an access key",
	"api.BackupTarget.SSHHostKey":  publicKey,
	"api.GitSpec.AgeKeys":          secretsRef,
	"api.GitSpec.Credentials":      secretsRef,
	"api.GitSpec.HostKey":          publicKey,
	"api.GitSpec.StatusToken":      secretsRef,
	"api.HookSummary.Secret":       shownOnce,
	"api.JobResult.SSHHostKey":     publicKey,
	"api.JoinTokenSecret.Token":    shownOnce,
	"api.Node.Keys":                publicKey,
	"api.Signers.Keys":             publicKey,
	"api.TokenSecret.Secret":       shownOnce,
	"api.UnderlayPeer.Keys":        publicKey,
	"api.WireGuard.Key":            publicKey,
	"backup.config.Key":            "encrypted with the passphrase",
	"clusterapi.UnderlayNode.Key":  publicKey,
	"compose.Dependency.Key":       "the name of a service in a Compose file",
	"compose.Service.Key":          "the name of a service in a Compose file",
	"deploy.objectIDs.secrets":     "the IDs of secrets",
	"paths.Peer.Keys":              publicKey,
}

const whenPrinted = `looks like a secret, and fmt would print it: make it a secret.Value or secret.Bytes, or add it to notSecret in package golden`

// printableSecrets searches a type recursively for fields of shoal's own structs that are plain strings or
// bytes although their names suggest a secret.
func printableSecrets(t reflect.Type, seen map[reflect.Type]bool) (fields []string) {
	t = element(t)
	if t.Kind() != reflect.Struct || !strings.HasPrefix(t.PkgPath(), "github.com/shoal-cluster/shoal/") || seen[t] {
		return nil
	}
	seen[t] = true
	for f := range t.Fields() {
		name := t.String() + "." + f.Name
		kind := element(f.Type).Kind()
		if secretName.MatchString(f.Name) && (kind == reflect.String || kind == reflect.Uint8) && notSecret[name] == "" {
			fields = append(fields, name)
		}
		fields = append(fields, printableSecrets(f.Type, seen)...)
	}
	return fields
}

// element unwraps pointer, slice, array and map types, and returns the innermost element type.
func element(t reflect.Type) reflect.Type {
	for {
		switch t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			t = t.Elem()
		default:
			return t
		}
	}
}
