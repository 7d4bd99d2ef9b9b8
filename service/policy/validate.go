package policy

import (
	"errors"
	"fmt"
	"net/url"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
	"github.com/shoal-cluster/shoal/service/policy/report"
	"github.com/shoal-cluster/shoal/service/rules/cosign"
)

// These constants limit the size of a policy, because all policies are read for each new image.
const (
	maxList = 100 // the maximum number of entries in one list of a policy
	// the maximum total size of the public keys and the trusted root, in bytes; Sigstore's public trusted
	// root has 7 KiB
	maxKeys = 256 << 10
	maxText = 500
)

var policyName = lazyregexp.New(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,62}$`)

// Validate checks a policy. The error names the command-line flag that sets the invalid field.
func Validate(name string, p *api.PolicySpec) error {
	if !policyName().MatchString(name) {
		return fmt.Errorf("invalid name %q: must contain only letters, digits, '-', '_' and '.', and be at most 63 characters long", name)
	}
	if p.Mode != api.PolicyWarn && p.Mode != api.PolicyEnforce {
		return fmt.Errorf("--mode %q: must be warn or enforce", p.Mode)
	}
	for flag, n := range map[string]int{
		"stack": len(p.Stacks), "image": len(p.Images), "registry": len(p.Registries), "signed-by": len(p.Signers.Keys),
		"require": len(p.Require), "ignore": len(p.Ignore) / 10,
	} {
		if n > maxList {
			return fmt.Errorf("--%s: the policy has too many values for this flag", flag)
		}
	}
	if len(p.Registries) == 0 && !p.Signers.Any() && p.MaxSeverity == "" && len(p.Require) == 0 {
		return errors.New("the policy has no rule: give --registry, --signed-by, --certificate-identity, --max-severity or --require")
	}
	for _, list := range []struct {
		flag     string
		patterns []string
	}{{"image", p.Images}, {"registry", p.Registries}} {
		for _, pattern := range list.patterns {
			if err := validatePattern(pattern); err != nil {
				return fmt.Errorf("--%s %w", list.flag, err)
			}
		}
	}
	if err := validateSigners(p.Signers); err != nil {
		return err
	}
	if err := validateReports(p); err != nil {
		return err
	}
	for _, r := range p.Require {
		if _, err := compile(r.Expr); err != nil {
			return fmt.Errorf("--require %q: %w", r.Expr, err)
		}
		if len(r.Message) > maxText {
			return fmt.Errorf("--require %q: the message has more than %d bytes", r.Expr, maxText)
		}
	}
	return nil
}

func validateSigners(s api.Signers) error {
	size := len(s.TrustedRoot)
	for _, key := range s.Keys {
		size += len(key)
	}
	if size > maxKeys {
		return fmt.Errorf("--signed-by and --trusted-root: the files have more than %d KiB", maxKeys>>10)
	}
	if _, err := cosign.New(s); err != nil {
		return fmt.Errorf("invalid signature requirement: %w", err)
	}
	return nil
}

func validateReports(p *api.PolicySpec) error {
	switch {
	case p.ScanBuilds && p.Scanner == "":
		return errors.New("--scan-builds needs --scanner")
	case p.ScanBuilds && p.Signers.Any():
		return errors.New("--scan-builds: built images have no signatures, so require signatures in another policy, and limit that with --image")
	}
	if p.MaxSeverity == "" {
		if p.Scanner != "" || len(p.Ignore) > 0 {
			return errors.New("--scanner and --ignore do nothing without --max-severity")
		}
		return nil
	}
	severity, err := report.ParseSeverity(string(p.MaxSeverity))
	if err != nil {
		return fmt.Errorf("--max-severity: %w", err)
	}
	p.MaxSeverity = severity
	if p.Scanner != "" {
		if u, err := url.Parse(p.Scanner); err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
			return errors.New("--scanner: must be a URL that begins with http:// or https://")
		}
	}
	return nil
}
