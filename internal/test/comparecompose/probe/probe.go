package probe

import (
	"bufio"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// connectTimeout limits one connection to a peer. Networks drop some packets without an answer.
	connectTimeout = 3 * time.Second
	// dependencyTimeout is how long a process waits for a service that is still starting.
	dependencyTimeout = time.Minute

	askIdentity  = "identity"
	askMigration = "migrate"
)

// Run runs one of these commands, and returns its exit code:
//
//	serve              listen on Port, and answer the collector until a signal arrives
//	work               the same, without listening
//	migrate HOST       make the server HOST write /data/schema, and exit
//	crash              exit with 1
//	reach HOST         exit with 0 if the server HOST answers
//	show CODE [HOST]   wait for HOST, print a Report that includes standard input, and exit with CODE
func Run(args []string) (int, error) {
	if len(args) == 0 {
		return 2, errors.New("no command")
	}
	switch command, rest := args[0], args[1:]; {
	case command == "serve", command == "work":
		return 0, keepRunning(command == "serve")
	case command == "migrate" && len(rest) == 1:
		if err := awaitServer(rest[0], askMigration); err != nil {
			return 1, err
		}
		return 0, reportOnce()
	case command == "crash":
		return 1, reportOnce()
	case command == "reach" && len(rest) == 1:
		_, err := ask(rest[0], askIdentity)
		return 0, err
	case command == "show" && len(rest) > 0:
		return show(rest[0], rest[1:])
	}
	return 2, fmt.Errorf("unknown command %q", args)
}

func identity() (project, service string) {
	project, service, _ = strings.Cut(os.Getenv(IdentityEnv), "/")
	return project, service
}

func connectToCollector(final *Report) (net.Conn, error) {
	address, err := os.ReadFile(CollectorFile)
	if err != nil {
		return nil, err
	}
	conn, err := net.Dial("tcp", string(address))
	if err != nil {
		return nil, err
	}
	project, service := identity()
	return conn, json.NewEncoder(conn).Encode(Hello{Project: project, Service: service, Final: final})
}

// reportOnce returns when the collector has counted this run, which it confirms by closing the connection.
func reportOnce() error {
	conn, err := connectToCollector(&Report{Facts: look()})
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, conn)
	return err
}

func keepRunning(listens bool) error {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	_, service := identity()
	fmt.Println(service, "has started")
	if listens {
		listener, err := net.Listen("tcp", ":"+Port)
		if err != nil {
			return err
		}
		go serve(listener, Peer{Service: service, Process: rand.Text()})
	}
	conn, err := connectToCollector(nil)
	if err != nil {
		return err
	}
	go answerCollector(conn)
	<-stop
	return conn.Close()
}

func answerCollector(conn net.Conn) {
	for requests := json.NewDecoder(conn); ; {
		var request Request
		if requests.Decode(&request) != nil {
			return
		}
		var report Report
		if request.Write != "" {
			write(request.Write)
		} else {
			report = Report{Facts: look(), Peers: findPeers(request.Names)}
		}
		if json.NewEncoder(conn).Encode(report) != nil {
			return
		}
	}
}

func serve(listener net.Listener, self Peer) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer func() { _ = conn.Close() }()
			question, _ := bufio.NewReader(conn).ReadString('\n')
			if strings.TrimSpace(question) == askMigration {
				_ = os.WriteFile("/data/schema", []byte("migrated"), 0o666) // A failure shows as a missing file.
			}
			_ = json.NewEncoder(conn).Encode(self)
		}()
	}
}

// Identify asks the server at the other end of a connection for its identity, and closes the connection.
func Identify(conn net.Conn) (Peer, error) { return exchange(conn, askIdentity) }

func exchange(conn net.Conn, question string) (peer Peer, err error) {
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(connectTimeout)); err != nil {
		return peer, err
	}
	if _, err := fmt.Fprintln(conn, question); err != nil {
		return peer, err
	}
	err = json.NewDecoder(conn).Decode(&peer)
	return peer, err
}

func ask(host, question string) (Peer, error) {
	conn, err := net.DialTimeout("tcp4", net.JoinHostPort(host, Port), connectTimeout)
	if err != nil {
		return Peer{}, err
	}
	return exchange(conn, question)
}

func awaitServer(host, question string) error {
	for end := time.Now().Add(dependencyTimeout); ; time.Sleep(200 * time.Millisecond) {
		if _, err := ask(host, question); err == nil || time.Now().After(end) {
			return err
		}
	}
}

func findPeers(names []string) map[string]Peer {
	var (
		peers = map[string]Peer{}
		mu    sync.Mutex
		group sync.WaitGroup
	)
	for _, name := range names {
		group.Go(func() {
			if peer, err := ask(name, askIdentity); err == nil {
				mu.Lock()
				defer mu.Unlock()
				peers[name] = peer
			}
		})
	}
	group.Wait()
	return peers
}

func show(exitCode string, hosts []string) (int, error) {
	code, err := strconv.Atoi(exitCode)
	if err != nil {
		return 2, err
	}
	for _, host := range hosts {
		if err := awaitServer(host, askIdentity); err != nil {
			return 1, err
		}
	}
	input, err := io.ReadAll(os.Stdin)
	if err != nil {
		return 1, err
	}
	facts := look()
	facts["stdin"] = string(input)
	return code, json.NewEncoder(os.Stdout).Encode(Report{Facts: facts})
}
