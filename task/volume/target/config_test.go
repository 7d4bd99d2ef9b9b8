package target

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]Location{
		"/mnt/backups/":          {Kind: Directory, Path: "/mnt/backups"},
		"ssh://u@host/srv/b":     {SSH, "u", "host:22", "/srv/b"},
		"sftp://u@[::1]:23/~/b":  {SSH, "u", "[::1]:23", "b"},
		"ssh://u@host":           {SSH, "u", "host:22", "."},
		"u@host:b/c":             {SSH, "u", "host:22", "b/c"},
		"u@host:~/b":             {SSH, "u", "host:22", "b"},
		"u@[::1]:/b":             {SSH, "u", "[::1]:22", "/b"},
		"s3://bucket":            {Kind: S3, Host: "bucket"},
		"s3://bucket/some/path/": {Kind: S3, Host: "bucket", Path: "some/path"},
	} {
		if got, err := Parse(text); err != nil || got != want {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
	for _, text := range []string{
		"", "backups", "./a@b:c", "host:path", "ssh://host/b", "s3://", "s3://host:9000/b", "ftp://u@host/b",
		"ssh://u:hunter2@host/b", "u:hunter2@host:b", "s3://key:hunter2@bucket", "s3://hunter2@bucket", "s3://b?secret=hunter2",
		"s3://key:hunter2/x@bucket", "s3://key:/hunter2@bucket", "ssh://u:12/hunter2@host/b",
	} {
		if _, err := Parse(text); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestValidate(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "a")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "b")
	for want, c := range map[string]Config{
		"no credentials":       {URL: "s3://b"},
		"invalid endpoint":     {URL: "s3://b", S3AccessKey: "a", S3SecretKey: secret.New("b"), S3Endpoint: "https://a:hunter2@host"},
		"invalid region":       {URL: "s3://b", S3AccessKey: "a", S3SecretKey: secret.New("b"), S3Region: "host/"},
		"no certificate":       {URL: "s3://b", S3AccessKey: "a", S3SecretKey: secret.New("b"), CA: []byte("x")},
		`addressing "dns"`:     {URL: "s3://b", S3AccessKey: "a", S3SecretKey: secret.New("b"), S3Addressing: "dns"},
		"::1 is an IP address": {URL: "s3://b", S3AccessKey: "a", S3SecretKey: secret.New("b"), S3Endpoint: "[::1]:9000", S3Addressing: "virtual"},
		"no SSH key":           {URL: "u@host:b"},
		"not a private key":    {URL: "u@host:b", SSHKey: secret.NewBytes([]byte("hunter2"))},
	} {
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("want %q: %v", want, err)
		}
	}
}

func TestBucketURL(t *testing.T) {
	for want, c := range map[string]Config{
		"https://b.s3.us-east-1.amazonaws.com":   {URL: "s3://b"},
		"https://s3.eu-west-1.amazonaws.com/b.c": {URL: "s3://b.c", S3Region: "eu-west-1"},
		"https://host:9000/b":                    {URL: "s3://b", S3Endpoint: "host:9000"},

		"https://b.oss-cn-shanghai.aliyuncs.com":    {URL: "s3://b", S3Endpoint: "oss-cn-shanghai.aliyuncs.com"},
		"https://b.cos.ap-beijing.myqcloud.com:443": {URL: "s3://b", S3Endpoint: "https://cos.ap-beijing.myqcloud.com:443/"},
		"https://notaliyuncs.com/b":                 {URL: "s3://b", S3Endpoint: "notaliyuncs.com"},
		"https://oss-cn-shanghai.aliyuncs.com/b":    {URL: "s3://b", S3Endpoint: "oss-cn-shanghai.aliyuncs.com", S3Addressing: "path"},
		"https://s3.us-east-1.amazonaws.com/b":      {URL: "s3://b", S3Addressing: "path"},
		"http://b.host:9000":                        {URL: "s3://b", S3Endpoint: "http://host:9000", S3Addressing: "virtual"},
	} {
		c.S3AccessKey, c.S3SecretKey = "a", secret.New("b")
		if b, err := c.backend(stallTimeout); err != nil || b.(*s3).bucket.String() != want {
			t.Errorf("want %s: %v, %v", want, b, err)
		}
	}
}
