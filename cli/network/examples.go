package network

import "github.com/shoal-cluster/shoal/cli/command"

// These examples appear in the help and the man pages.
var (
	routeListExamples = []command.Example{
		{Purpose: "List the routes, their certificates and problems", Command: "shoal http ls"},
	}
	routeCAExamples = []command.Example{
		{Purpose: "Save the root certificate for curl or a browser", Command: "shoal http ca > shoal-ca.pem"},
	}
	dnsProviderSetExamples = []command.Example{
		{
			Purpose: "Send updates to your own DNS server",
			Command: "shoal dns-provider set --server ns1.example.com --secret-file acme.key example.com rfc2136",
		},
		{
			Purpose: "Call a script for the API of your DNS host",
			Command: "shoal dns-provider set --command /usr/local/bin/update-dns --secret-file dns.env example.com exec",
		},
		{Purpose: "Share one certificate between previews", Command: "shoal dns-provider set --wildcard shop.example.com delegation"},
	}
	dnsProviderListExamples = []command.Example{
		{Purpose: "List the domains that use DNS challenges", Command: "shoal dns-provider ls"},
	}
	dnsProviderRemoveExamples = []command.Example{
		{Purpose: "Return to validation through ports 80 and 443", Command: "shoal dns-provider rm example.com"},
	}
	connectExamples = []command.Example{
		{Purpose: "Connect a standalone container to an attachable network", Command: "shoal network connect backend toolbox"},
	}
	createExamples = []command.Example{
		{Purpose: "Create a network for services", Command: "shoal network create -d overlay backend"},
		{Purpose: "Encrypt the traffic between nodes", Command: "shoal network create -d overlay --opt encrypted payments"},
	}
	disconnectExamples = []command.Example{
		{Purpose: "Disconnect a standalone container", Command: "shoal network disconnect backend toolbox"},
	}
	inspectExamples = []command.Example{
		{Purpose: "Show the subnets of a network", Command: "shoal network inspect -f '{{json .IPAM.Config}}' backend"},
	}
	listExamples = []command.Example{
		{Purpose: "List only overlay networks", Command: "shoal network ls --filter driver=overlay"},
	}
	pruneExamples = []command.Example{
		{Purpose: "Remove unused networks after a confirmation", Command: "shoal network prune"},
	}
	removeExamples = []command.Example{
		{Purpose: "Remove a network that no service uses", Command: "shoal network rm backend"},
	}
	rotateKeysExamples = []command.Example{
		{Purpose: "Rotate the keys now instead of within a day", Command: "shoal network rotate-keys"},
	}
	updateExamples = []command.Example{
		{Purpose: "Turn on IPv6 for an existing network", Command: "shoal network update --ipv6 backend"},
	}
)
