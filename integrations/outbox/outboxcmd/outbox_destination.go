package outboxcmd

import (
	"context"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/integrations/outbox"
	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/credential"
	"github.com/waystation/waystation/internal/nearby"
	"github.com/waystation/waystation/internal/option"
)

// destinationOf returns the connection settings from the arguments and the environment, in a form that stays valid
// after this process exits. It reads the key and TLS files, and uses no network.
func destinationOf(s command.Streams, addr string, args []string) (outbox.Destination, error) {
	return readDestination(s, addr, args, false)
}

// namesDestinationOf reports whether a command has the settings of an outbox, whatever its key file and TLS files now contain.
func namesDestinationOf(cmd *command.Invocation, o *outbox.Outbox) bool {
	own, err := readDestination(cmd.Streams, cmd.Addr, cmd.RawArgs, true)
	return err == nil && o.Settings.Conflict(own) == ""
}

func readDestination(s command.Streams, addr string, args []string, ignoreBadFiles bool) (d outbox.Destination, _ error) {
	ctx, err := command.EnterNamespace(context.Background(), s, args)
	if err != nil {
		return d, err
	}
	d.Namespace = command.NamedNamespace(ctx)
	if addr = command.AddrOrVariable(s, addr); addr != "" {
		parts, err := command.SplitAddrs(addr)
		if err != nil {
			return d, err
		}
		d.Addr = strings.Join(parts, ",")
	}
	c, https := command.CredentialsOf(command.WithCredentials(ctx, args, "")), strings.Contains(addr, "https://")
	c.IgnoreBadFiles = ignoreBadFiles
	if err := c.Load(s, addr); err != nil {
		return d, err
	}
	if c.Tokens() != nil && c.TokenCommand(s) != "" {
		return d, command.Usagef("an outbox does not keep %s, and would send without a token: use --key-file, or `waystation login`", option.TokenCommandVariable)
	}
	if on, given, _ := c.TLSSwitch(s); given || https { // load has checked it
		d.TLS = strconv.FormatBool(on || https)
	}
	d.LoginNamespace = c.LoginNamespace
	return d, describeFiles(c, s, &d)
}

// describeFiles copies the key and the file paths from the credentials to d. The credentials must already be loaded.
func describeFiles(c *command.Credentials, s command.Streams, d *outbox.Destination) error {
	for _, f := range []struct {
		flag, variable string
		field          *string
	}{
		{"key-file", option.KeyFileVariable, &d.KeyFile},
		{"tls-ca", option.TLSCAVariable, &d.TLSCA},
		{"tls-client-cert", option.TLSClientCertVariable, &d.TLSClientCert},
		{"tls-client-key", option.TLSClientKeyVariable, &d.TLSClientKey},
	} {
		path, source, err := c.Path(s, f.flag, f.variable)
		switch {
		case path == "":
		case !endsWithProcess(path):
			*f.field, err = filepath.Abs(path)
		case f.field != &d.KeyFile:
			err = command.Usagef("%s %s can be read only by this process, and an outbox needs it later: name a file", source, path)
		}
		if err != nil {
			return err
		}
	}
	if c.Key != nil && d.KeyFile == "" && c.Tokens() == nil { // the sending process finds a login by itself
		d.Key = c.Key()
	}
	return nil
}

// endsWithProcess reports whether a path names a pipe or one of this process's descriptors.
func endsWithProcess(path string) bool {
	return credential.IsPipe(path) || path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/") || strings.HasPrefix(path, "/proc/self/")
}

// outboxDialer chooses the node for an outbox's sender. It is not safe for concurrent use, and must be closed.
type outboxDialer struct {
	streams     command.Streams // of the command; its variables are not used
	outbox      *outbox.Outbox
	cluster     *nearby.Cluster // the cluster at clusterAddr
	clusterAddr string
	destination outbox.Destination
	nodes       *nearby.Monitor // monitors the destination's nodes; nil until a node is found
	addr        string          // the address of the last connection
}

// dial implements outbox.Dial. It connects like any command, but reads its settings from the destination instead of the environment.
func (o *outboxDialer) dial(ctx context.Context, d outbox.Destination) (*grpc.ClientConn, error) {
	variables := map[string]string{
		option.KeyVariable: d.Key, option.KeyFileVariable: d.KeyFile, option.TLSVariable: d.TLS,
		option.TLSCAVariable: d.TLSCA, option.TLSClientCertVariable: d.TLSClientCert, option.TLSClientKeyVariable: d.TLSClientKey,
	}
	s := command.Streams{Err: o.streams.Err, OfProcess: o.streams.OfProcess, Getenv: func(name string) (string, bool) { return variables[name], variables[name] != "" }}
	ctx = command.WithNamespace(command.WithCredentials(ctx, nil, ""), d.NamespaceToSend())
	if o.cluster == nil || d.Addr != o.clusterAddr {
		o.resumeCluster(d.Addr)
	}
	command.CredentialsOf(ctx).Cluster = o.cluster
	found, err := command.FindNodes(ctx, s, d.Addr)
	if err != nil {
		return nil, err
	}
	if o.nodes == nil || d != o.destination {
		o.close()
		o.nodes, o.destination = command.WatchNodes(ctx, found), d
	}
	for _, addr := range found {
		o.nodes.Trust(addr)
	}
	o.nodes.Avoid(o.addr) // the previous node may be cut off from its cluster
	usual := found[rand.IntN(len(found))]
	o.nodes.Await(ctx, usual)
	o.addr = o.nodes.Pick(usual)
	return command.DialGRPC(ctx, o.addr, o.nodes, grpc.WithChainUnaryInterceptor(refuseIfLeft(o.nodes, o.addr)))
}

// resumeCluster continues with the cluster that the outbox has last used at addr.
func (o *outboxDialer) resumeCluster(addr string) {
	o.close()
	var cluster *nearby.Cluster
	cluster = nearby.NewCluster(o.outbox.Cluster(addr), func(text string) {
		o.outbox.NoteCluster(addr, cluster.Choose())
		o.outbox.NoteWarning(text)
		command.WarnOfCluster(o.streams, text)
	})
	o.cluster, o.clusterAddr = cluster, addr
}

// refuseIfLeft returns an interceptor that makes the sender reconnect. It rejects calls if this node is not ready or another node is nearer.
func refuseIfLeft(nodes *nearby.Monitor, addr string) grpc.UnaryClientInterceptor {
	return func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		if nodes.ShouldLeave(addr) {
			return status.Error(codes.Unavailable, "another node is nearer, or this one is not ready")
		}
		return invoke(ctx, method, req, reply, conn, opts...)
	}
}

func (o *outboxDialer) close() {
	if o.nodes != nil {
		o.nodes.Close()
		o.outbox.NoteCluster(o.clusterAddr, o.cluster.Choose())
		o.nodes = nil
	}
}
