package access

import "github.com/shoal-cluster/shoal/cli/command"

// These examples appear in the help and the man pages.
var (
	auditExamples = []command.Example{
		{Purpose: "Show the changes to a stack in the last week", Command: "shoal audit --stack shop --since 7d"},
		{Purpose: "Watch for refused requests", Command: "shoal audit --refused --follow"},
	}
	clientCertExamples = []command.Example{
		{Purpose: "Create a read-only certificate in the directory ann", Command: "shoal client-cert --name ann --role view --out ann"},
	}
	loginExamples = []command.Example{
		{Purpose: "Log in with a token, which the command asks for", Command: "shoal login --name prod tcp://manager:2376"},
		{Purpose: "Read the token from a file", Command: "shoal login --token-stdin tcp://manager:2376 < token.txt"},
	}
	logoutExamples = []command.Example{
		{Purpose: "Remove the login named prod", Command: "shoal logout prod"},
	}
	policySetExamples = []command.Example{
		{Purpose: "Allow only images from your own registry", Command: "shoal policy set ours --registry 'ghcr.io/acme/*'"},
		{Purpose: "Warn about images without your signature", Command: "shoal policy set signed --signed-by cosign.pub --mode warn"},
	}
	policyListExamples = []command.Example{
		{Purpose: "List the policies with their rules", Command: "shoal policy ls"},
	}
	policyInspectExamples = []command.Example{
		{Purpose: "Show a policy as JSON", Command: "shoal policy inspect ours"},
	}
	policyRemoveExamples = []command.Example{
		{Purpose: "Stop enforcing a policy", Command: "shoal policy rm ours"},
	}
	policyTestExamples = []command.Example{
		{Purpose: "List the services that violate any policy", Command: "shoal policy test"},
		{Purpose: "Check only one policy", Command: "shoal policy test signed"},
	}
	policyReportExamples = []command.Example{
		{Purpose: `Upload the result of "trivy image --format json"`, Command: "shoal policy report ghcr.io/acme/web:v2 report.json"},
	}
	roleSetExamples = []command.Example{
		{Purpose: "Create a role from a file", Command: "shoal role set operators operators.yml"},
	}
	roleListExamples = []command.Example{
		{Purpose: "List the roles with their rules", Command: "shoal role ls"},
	}
	roleInspectExamples = []command.Example{
		{Purpose: "Save a role to a file for editing", Command: "shoal role inspect operators > operators.yml"},
	}
	roleRemoveExamples = []command.Example{
		{Purpose: "Remove a custom role", Command: "shoal role rm operators"},
	}
	canIExamples = []command.Example{
		{Purpose: "Check whether you may update the services of a stack", Command: "shoal can-i update service --stack shop"},
	}
	tokenCreateExamples = []command.Example{
		{Purpose: "Let a CI job deploy one stack for 90 days", Command: "shoal token create --role deploy --stack shop --ttl 90d ci"},
		{Purpose: "Let a developer deploy and debug one stack", Command: "shoal token create --role developer --stack shop bob"},
		{Purpose: "Create a read-only token", Command: "shoal token create --role view ann"},
	}
	tokenListExamples = []command.Example{
		{Purpose: "List the tokens with their roles", Command: "shoal token ls"},
		{Purpose: "Print when each token expires", Command: "shoal token ls --format '{{.Name}} {{.Expires}}'"},
	}
	tokenUpdateExamples = []command.Example{
		{Purpose: "Let a token's services use the host's network", Command: "shoal token update --allow-add host-network ci"},
	}
	tokenRemoveExamples = []command.Example{
		{Purpose: "Revoke a token", Command: "shoal token rm ci"},
	}
	tokenRotateExamples = []command.Example{
		{Purpose: "Get a new secret, and keep the old one valid for a day", Command: "shoal token rotate --keep-old 24h ci"},
	}
)
