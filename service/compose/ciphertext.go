package compose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose/encrypted"
)

// This file finds the values that services would newly get as ciphertext, because a command has no keys. Tasks may decrypt
// a file themselves, so neither a config nor a file that was already deployed encrypted is a cause for a question.

// questionCiphertext means that services would get an encrypted file in place of its decrypted content.
const questionCiphertext api.QuestionKind = "ciphertext"

// decryptedSuffix ends an entry of api.ComposeSources.DataFrom if the secret's file was decrypted.
const decryptedSuffix = ", decrypted"

// sopsValue begins each value that SOPS has encrypted.
const sopsValue = "ENC["

// noteEncryptedSecret records whether the encrypted file of a secret was decrypted, or asks if it is newly left encrypted.
func (c converter) noteEncryptedSecret(key, path string) {
	s := c.disk.inputs
	switch {
	case s == nil || s.dataFrom[key] == "":
	case c.disk.keys != nil:
		s.dataFrom[key] += decryptedSuffix
	case !s.cluster.Supported || s.earlierDataFrom(key) == s.dataFrom[key]:
	case s.earlierDataFrom(key) != "" || c.isNewlyUsed(key):
		c.disk.askAboutCiphertext(path)
	}
}

// earlierDataFrom returns the source of a secret's data in the last deployment, also after "down".
func (s *inputs) earlierDataFrom(key string) string {
	return cmp.Or(s.cluster.DataFrom[key], s.cluster.RemovedDataFrom[key])
}

// isNewlyUsed reports whether the files use a secret that no service of the cluster has. The cluster has no record of the
// secrets that Docker's client has deployed.
func (c converter) isNewlyUsed(secretKey string) bool {
	name := c.objectName(secretKey, types.FileObjectConfig(c.model.Secrets[secretKey]))
	isDeployed := func(box *swarm.ContainerSpec) bool {
		return slices.ContainsFunc(box.Secrets, func(r *swarm.SecretReference) bool { return r.SecretName == name })
	}
	isSecret := func(used types.ServiceSecretConfig) bool { return used.Source == secretKey }
	for _, service := range c.model.Services {
		if slices.ContainsFunc(slices.Concat(service.Secrets, copied(service.Build).Secrets), isSecret) {
			return !c.disk.inputs.hasContainer(isDeployed)
		}
	}
	return false
}

// askAboutEncryptedEnvFiles adds a question for each env file whose values are newly left encrypted.
func (d disk) askAboutEncryptedEnvFiles() {
	s := d.inputs
	for _, path := range slices.Sorted(maps.Keys(s.envTexts)) {
		f := s.envTexts[path]
		if !f.isLocal || f.wasEncrypted {
			continue
		}
		lines := slices.DeleteFunc(statementsOf(f.text), func(line statement) bool {
			isUsed := (s.used[line.name] || s.inSecrets[line.name]) && s.env[line.name] == line.value
			return !strings.HasPrefix(line.value, sopsValue) || !f.isMounted && !isUsed
		})
		if len(lines) > 0 && s.isNewCiphertext(path, lines) {
			d.askAboutCiphertext(path)
		}
	}
}

// isNewCiphertext reports whether the stack does not run with the encrypted lines of an env file yet.
func (s *inputs) isNewCiphertext(path string, lines []statement) bool {
	if s.wasRead(s.key(path)) {
		// A caller who may not read the earlier values cannot deploy either, and gets a dry run without this question.
		kept, _ := s.cluster.Fetch(api.InputRequest{EnvFiles: []string{s.key(path)}})
		return len(kept.EnvFiles) > 0 && !strings.Contains(kept.EnvFiles[0].Text.Reveal(), sopsValue)
	}
	if kind, _ := encryption(path, s.envTexts[path].text); kind == encrypted.Plain {
		return false // Another program has encrypted the values, and no key would help.
	}
	isLine := func(pair string) bool {
		return slices.ContainsFunc(lines, func(line statement) bool {
			return strings.HasPrefix(pair, line.name+"="+sopsValue) || strings.Contains(pair, line.value)
		})
	}
	return !s.hasContainer(func(box *swarm.ContainerSpec) bool { return slices.ContainsFunc(box.Env, isLine) })
}

// hasContainer reports whether the container of any service of the stack in the cluster matches.
func (s *inputs) hasContainer(matches func(*swarm.ContainerSpec) bool) bool {
	for _, box := range s.deployedContainers() {
		if box != nil && matches(box) {
			return true
		}
	}
	return false
}

func (d disk) askAboutCiphertext(path string) {
	key := d.inputs.key(path)
	text := fmt.Sprintf("%s is encrypted, so services would get ciphertext in place of its values: "+
		"add %s, or mount the file as a config if the tasks decrypt it", key, d.keysFlag)
	d.inputs.questions = append(d.inputs.questions, api.Question{Kind: questionCiphertext, Subject: key, Text: text})
}
