package volume

import (
	"cmp"
	"errors"
	"strings"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/internal/api"
	"shoal/internal/secret"
)

// targetFlags say how to get into a target.
func targetFlags(more ...*flags.Flag) flags.Set {
	return append(more,
		command.PassphraseFlag(),
		flags.Var("ssh-key", "", "file", "Private key for an SSH target, without a passphrase", readKey),
		flags.Text("ssh-host-key", "", `Public key of an SSH target, such as "ssh-ed25519 AAAA..."; otherwise the first one that it shows`),
		flags.Text("s3-endpoint", "", "URL of an S3 server (default $AWS_ENDPOINT_URL, or that of AWS)"),
		flags.Text("s3-region", "", "Region of an S3 bucket (default $AWS_REGION, or us-east-1)"),
		flags.Var("s3-addressing", "", "style", `Where S3 URLs have the bucket: "path", "virtual" (in the host name) or "auto" (the default)`, parseAddressing),
		flags.Var("s3-ca", "", "pem-file", "Root certificate of an S3 server with a private authority", command.ReadPEM),
	)
}

// parseAddressing returns the empty value for "auto", which nodes of all releases accept.
func parseAddressing(text string) (api.S3Addressing, error) {
	switch style := api.S3Addressing(text); style {
	case "auto":
		return "", nil
	case api.S3PathStyle, api.S3VirtualHosted:
		return style, nil
	}
	return "", errors.New("must be auto, path or virtual")
}

func readKey(path string) (string, error) {
	raw, err := command.ReadText(path)
	if err == nil && !strings.Contains(string(raw), "PRIVATE KEY") {
		err = errors.New("it has no private key; a public one ends in .pub, and the private one has the same name without")
	}
	return strings.TrimSpace(strings.ReplaceAll(string(raw), "\r\n", "\n")) + "\n", err
}

// readTarget returns the target at a URL, with the credentials from the flags and the environment.
func readTarget(in command.Input, url string) (api.BackupTarget, error) {
	t := api.BackupTarget{URL: strings.TrimSpace(url), SSHKey: secret.New(in.Text("ssh-key")), SSHHostKey: in.Text("ssh-host-key")}
	if t.URL == "" {
		return t, errors.New("the TARGET is empty: name a directory, ssh://USER@HOST/PATH or s3://BUCKET/PREFIX")
	}
	if !strings.HasPrefix(strings.ToLower(t.URL), "s3:") {
		return t, nil
	}
	t.S3Endpoint = cmp.Or(in.Text("s3-endpoint"), command.Env("AWS_ENDPOINT_URL_S3", command.Env("AWS_ENDPOINT_URL", "")))
	t.S3Region = cmp.Or(in.Text("s3-region"), command.Env("AWS_REGION", command.Env("AWS_DEFAULT_REGION", "")))
	t.S3Addressing = flags.Get[api.S3Addressing](in.Set, "s3-addressing")
	t.S3AccessKey = command.Env("AWS_ACCESS_KEY_ID", "")
	t.S3SecretKey = secret.New(command.Env("AWS_SECRET_ACCESS_KEY", ""))
	t.S3Token = secret.New(command.Env("AWS_SESSION_TOKEN", ""))
	t.Certificates = in.Text("s3-ca")
	if t.S3AccessKey == "" || t.S3SecretKey.IsZero() {
		return t, errors.New("an S3 target needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment of this command")
	}
	return t, nil
}
