package command

import (
	"cmp"
	"errors"
	"strings"

	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/lib/userfile"
)

// BackupTargetFlags returns the flags with the credentials and connection settings for a backup target.
func BackupTargetFlags(more ...*flags.Flag) flags.Set {
	return append(
		more,
		PassphraseFlag(),
		flags.Var("ssh-key", "", "file", "Private key for an SSH target; the key must not have a passphrase", readSSHKey),
		flags.Text(
			"ssh-host-key",
			"",
			`Public host key of an SSH target, such as "ssh-ed25519 AAAA..." (by default, the first key that the host presents is trusted)`,
		),
		flags.Text("s3-endpoint", "", "URL of an S3 server (default $AWS_ENDPOINT_URL, or the AWS endpoint)"),
		flags.Text("s3-region", "", "Region of an S3 bucket (default $AWS_REGION, or the region that the server names)"),
		flags.Var(
			"s3-addressing",
			"",
			"style",
			`S3 addressing style: "path" (bucket in the URL path), "virtual" (bucket in the host name) or "auto" (the default)`,
			parseAddressing,
		),
		flags.Var("s3-ca", "", "pem-file", "Root certificate of an S3 server that uses a private certificate authority (CA)", ReadPEM),
	)
}

// parseAddressing parses the value of --s3-addressing. It returns "" for "auto", because nodes of all
// releases accept the empty value.
func parseAddressing(text string) (api.S3Addressing, error) {
	switch style := api.S3Addressing(text); style {
	case "auto":
		return "", nil
	case api.S3PathStyle, api.S3VirtualHosted:
		return style, nil
	}
	return "", errors.New("must be auto, path or virtual")
}

func readSSHKey(path string) (string, error) {
	raw, err := ReadText(path)
	if userfile.IsPuTTYKey(raw) {
		return "", userfile.ErrPuTTYKey
	}
	if err == nil && !strings.Contains(string(raw), "PRIVATE KEY") {
		err = errors.New("the file has no private key; if its name ends in .pub, it is the public key, so use the file of the same name without .pub")
	}
	return strings.TrimSpace(strings.ReplaceAll(string(raw), "\r\n", "\n")) + "\n", err
}

// ReadBackupTarget returns the backup target for a URL, with the credentials from the flags and the environment.
func ReadBackupTarget(in Input, url string) (api.BackupTarget, error) {
	t := api.BackupTarget{URL: strings.TrimSpace(url), SSHKey: secret.New(in.Text("ssh-key")), SSHHostKey: in.Text("ssh-host-key")}
	if t.URL == "" {
		return t, errors.New("the TARGET is empty: name a directory, ssh://USER@HOST/PATH or s3://BUCKET/PREFIX")
	}
	if !strings.HasPrefix(strings.ToLower(t.URL), "s3:") {
		return t, nil
	}
	t.S3Endpoint = cmp.Or(in.Text("s3-endpoint"), Env("AWS_ENDPOINT_URL_S3", Env("AWS_ENDPOINT_URL", "")))
	t.S3Region = cmp.Or(in.Text("s3-region"), Env("AWS_REGION", Env("AWS_DEFAULT_REGION", "")))
	t.S3Addressing = flags.Get[api.S3Addressing](in.Set, "s3-addressing")
	t.S3AccessKey = Env("AWS_ACCESS_KEY_ID", "")
	t.S3SecretKey = secret.New(Env("AWS_SECRET_ACCESS_KEY", ""))
	t.S3Token = secret.New(Env("AWS_SESSION_TOKEN", ""))
	t.Certificates = in.Text("s3-ca")
	if t.S3AccessKey == "" || t.S3SecretKey.IsZero() {
		return t, errors.New("an S3 target needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment of this command")
	}
	return t, nil
}

// AtFlag returns the flag --at, whose value health.ParseAt reads.
func AtFlag() *flags.Flag {
	return flags.Text("at", "", `Use the last backup or moment up to this time, such as "2026-05-17 14:00" (UTC), `+
		`"2026-05-17 16:00 +02:00" or 2d (ago), or the one with this ID`)
}
