package command

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/credential"
	"github.com/waystation/waystation/internal/nearby"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/protocol/apikey"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Credentials are the key and the TLS settings with which a command connects to one cluster. They are loaded
// automatically during node discovery, so that individual commands need not load them.
type Credentials struct {
	credential.Config
	args []string
	// prefix begins the flags: "" or, for the target of mirror, "to-".
	prefix string
	loaded bool
	// renewable is set if the key or token comes from a file or a function.
	renewable bool
	// namespace is that of the key, once a node has told it.
	namespace string
	// LoginNamespace is login.Login.Namespace, if the command uses a login.
	LoginNamespace string
	// Cluster remembers which cluster the command uses. FindNodes sets it if it is nil.
	Cluster *nearby.Cluster
	// IgnoreBadFiles lets Load succeed although a key file or TLS file is unusable. Such credentials cannot connect.
	IgnoreBadFiles bool
}

type credentialsKey struct{}

// WithCredentials returns a context that carries the key and TLS settings for new connections. The prefix, such as "to-", selects the flags.
func WithCredentials(ctx context.Context, args []string, prefix string) context.Context {
	return context.WithValue(ctx, credentialsKey{}, &Credentials{args: args, prefix: prefix})
}

// CredentialsOf returns the credentials of ctx, which may be empty.
func CredentialsOf(ctx context.Context) *Credentials {
	if c, ok := ctx.Value(credentialsKey{}).(*Credentials); ok {
		return c
	}
	return &Credentials{}
}

// CredentialFlags defines --key-file and the TLS flags, with a prefix before their names. The last argument is added to their help texts.
func CredentialFlags(fs *pflag.FlagSet, prefix, whose string) {
	c := &Credentials{prefix: prefix}
	fs.String(prefix+"key-file", "", fmt.Sprintf("`FILE` with the key or token%s (default: %s, else the key in %s)", whose, c.variable(option.KeyFileVariable), c.variable(option.KeyVariable)))
	fs.Bool(prefix+"tls", false, fmt.Sprintf("use TLS%s; =false sends a key without it (default: %s, else on with another TLS flag, https://, or a key beyond loopback)", whose, c.variable(option.TLSVariable)))
	fs.String(prefix+"tls-ca", "", fmt.Sprintf("trust the CA in this PEM `FILE`%s (default: %s, else the system's roots)", whose, c.variable(option.TLSCAVariable)))
	fs.String(prefix+"tls-client-cert", "", fmt.Sprintf("PEM `FILE` with a client certificate%s (default: %s)", whose, c.variable(option.TLSClientCertVariable)))
	fs.String(prefix+"tls-client-key", "", fmt.Sprintf("PEM `FILE` with the key of that certificate (default: %s)", c.variable(option.TLSClientKeyVariable)))
}

func (c *Credentials) variable(name string) string {
	if c.prefix != "" {
		return option.TargetVariable(name)
	}
	return name
}

// Path reads a file path from a flag. If the flag was not given, it reads an environment variable. It also returns the name of the flag or variable.
func (c *Credentials) Path(s Streams, flag, variable string) (path, source string, err error) {
	source = "--" + c.prefix + flag
	path, given := LastFlagValue(c.args, source)
	if given && path == "" {
		return "", source, Usagef("%s has no value: give one, or leave it out", source)
	}
	if !given {
		source = c.variable(variable)
		path = s.Variable(source)
	}
	if path == "" {
		return "", source, nil
	}
	if apikey.Contains(path) || strings.HasPrefix(path, "eyJ") && len(path) > 100 {
		return "", source, Usagef("%s has a key instead of a file's name: put the key into %s", source, c.variable(option.KeyVariable))
	}
	if path, err = option.ExpandPath(path); err != nil {
		return "", source, Usagef("%s: %v", source, err)
	}
	return path, source, nil
}

// Load reads the key and the TLS files for the addresses in addr. Without a key, it looks for a source of tokens. It uses no network.
func (c *Credentials) Load(s Streams, addr string) error {
	if c.loaded {
		return nil
	}
	for _, typo := range MisspeltVariables(s, slices.Concat(s.NodeVariables, option.CredentialVariables())...) {
		if c.prefix == "" && slices.Contains(option.CredentialVariables(), typo.Meant) {
			fmt.Fprintf(s.Err, "waystation: %v\n", typo)
		}
	}
	if err := c.loadKey(s); err != nil {
		return err
	}
	if c.Key == nil {
		c.loadTokens(s, addr)
		c.renewable = c.Key != nil
	}
	err := c.loadTLS(s, strings.Contains(addr, "https://"))
	c.loaded = err == nil
	return err
}

func (c *Credentials) loadKey(s Streams) error {
	path, source, err := c.Path(s, "key-file", option.KeyFileVariable)
	key := s.Variable(c.variable(option.KeyVariable))
	switch {
	case err != nil:
		return err
	case path != "" && key != "" && !strings.HasPrefix(source, "--"):
		return Usagef("both %s and %s are set: unset one", c.variable(option.KeyVariable), source)
	case c.TokenCommand(s) != "" && (path != "" || key != "") && !strings.HasPrefix(source, "--"):
		return Usagef("both a key and %s are set: unset one", c.variable(option.TokenCommandVariable))
	case path != "":
		warn := func(err error) {
			fmt.Fprintf(s.Err, "waystation: the previous key stays in use: %s: %v\n", path, err)
		}
		if c.Key, err = credential.KeyFileWithWarning(path, warn); err != nil && c.IgnoreBadFiles {
			c.Key, err = func() string { return "" }, nil
		}
		source, c.renewable = source+" "+path, !credential.IsPipe(path)
	case key != "":
		c.Key, err = credential.FixedKey(key)
		source = c.variable(option.KeyVariable)
	}
	if err != nil {
		return Usagef("%s: %v", source, err)
	}
	return nil
}

func (c *Credentials) loadTLS(s Streams, https bool) error {
	var files [3]string
	for i, f := range [][2]string{{"tls-ca", option.TLSCAVariable}, {"tls-client-cert", option.TLSClientCertVariable}, {"tls-client-key", option.TLSClientKeyVariable}} {
		var err error
		if files[i], _, err = c.Path(s, f[0], f[1]); err != nil {
			return err
		}
	}
	on, given, err := c.TLSSwitch(s)
	switch {
	case err != nil:
		return err
	case given && !on && https:
		return Usagef("an address begins with https://, and TLS is turned off: change one of the two")
	case given && !on:
		c.Plain = true
	case on || https || files != [3]string{}:
		if err = c.LoadTLS(files[0], files[1], files[2]); err != nil && !c.IgnoreBadFiles {
			return Usagef("--%stls-ca, --%[1]stls-client-cert or --%[1]stls-client-key: %v", c.prefix, err)
		}
	}
	return nil
}

// TLSSwitch returns the value of --tls. If the flag was not given, it returns the value of the corresponding environment variable.
func (c *Credentials) TLSSwitch(s Streams) (on, given bool, err error) {
	source := c.variable(option.TLSVariable)
	text := s.Variable(source)
	for _, arg := range ownArgs(c.args) {
		if name, value, hasValue := strings.Cut(arg, "="); name == "--"+c.prefix+"tls" {
			if source, text = name, value; !hasValue {
				text = "true"
			}
		}
	}
	if text == "" {
		return false, false, nil
	}
	if on, err = strconv.ParseBool(text); err != nil {
		return false, false, Usagef("%s %q: want true or false", source, text)
	}
	return on, true, nil
}

// ownArgs returns the arguments before "--". The others belong to the command that work runs.
func ownArgs(args []string) []string {
	if end := slices.Index(args, "--"); end >= 0 {
		return args[:end]
	}
	return args
}

// CheckNoKeyIn returns an error if an argument contains a key, because every user of the machine can see a process's arguments.
func CheckNoKeyIn(args []string) error {
	if slices.ContainsFunc(ownArgs(args), apikey.Contains) {
		return Usagef("an argument contains a key, which other users of this machine can see: rotate that key, and give the new one in %s or in a file, with --key-file",
			option.KeyVariable)
	}
	return nil
}

// clientOptions returns the options for the Go client.
func (c *Credentials) clientOptions(s Streams) (opts []client.Option) {
	if path, _, _ := c.Path(s, "key-file", option.KeyFileVariable); path != "" && !credential.IsPipe(path) { // load has checked it
		opts = append(opts, client.WithKeyFile(path))
	} else if c.Tokens() != nil {
		opts = append(opts, client.WithTokenFunc(c.Tokens()))
	} else if c.Key != nil {
		opts = append(opts, client.WithKey(c.Key()))
	}
	switch {
	case c.Plain:
		opts = append(opts, client.WithoutTLS())
	case c.TLS != nil:
		opts = append(opts, client.WithTransportCredentials(c.Transport("")))
	}
	return opts
}

// LearnNamespace asks the node for the namespace of the command's key. Call it only if the name is needed. It makes the same API
// call as `status`, so for an invalid key the audit log would show that call, and not the user's actual command.
func (n *Conn) LearnNamespace(ctx context.Context) error {
	_, err := n.learnNamespace(ctx)
	return err
}

func (n *Conn) learnNamespace(ctx context.Context) (codes.Code, error) {
	c := CredentialsOf(ctx)
	if c.Key == nil || c.namespace != "" {
		return codes.OK, nil
	}
	resp := &waystationv1.DescribeClusterResponse{}
	code, err := n.InvokeWithCode(ctx, waystationv1.Waystation_DescribeCluster_FullMethodName, &waystationv1.DescribeClusterRequest{}, resp, nil)
	c.namespace = resp.GetNamespace()
	return code, err
}

// FindNodesAndNamespace returns the nodes that answer. It also asks a node for the key's namespace, and stores that in the credentials of ctx.
func FindNodesAndNamespace(ctx context.Context, s Streams, addr string) ([]string, error) {
	found, err := FindNodes(ctx, s, addr)
	if err != nil {
		return nil, err
	}
	left := slices.Clone(found)
	n := NewConn(func(context.Context) ([]string, error) { return left, nil })
	for range found { // a node may stop after it has answered the probe
		var code codes.Code
		code, err = n.learnNamespace(ctx)
		left = slices.DeleteFunc(left, func(addr string) bool { return addr == n.Addr })
		if n.Close(); code != codes.Unavailable && code != codes.DeadlineExceeded || len(left) == 0 || ctx.Err() != nil {
			break
		}
	}
	return found, err
}

// explainTLS returns the cause and the remedy of a failed TLS handshake, or "" for another error.
func (c *Credentials) explainTLS(text string) string {
	return credential.ExplainTLS(text, credential.Remedies{CA: "--" + c.prefix + "tls-ca", Plain: "--" + c.prefix + "tls=false"})
}

// IsSecretVariable reports whether an environment variable gives access to a cluster. The argument has the form NAME=value.
func IsSecretVariable(entry string) bool {
	name, _, _ := strings.Cut(entry, "=")
	secrets := []string{option.KeyVariable, option.KeyFileVariable, option.TokenCommandVariable, option.TLSClientCertVariable, option.TLSClientKeyVariable}
	return strings.EqualFold(name, "WAYSTATION_ADMIN_KEY_FILE") || slices.ContainsFunc(secrets, func(v string) bool {
		return strings.EqualFold(name, v) || strings.EqualFold(name, option.TargetVariable(v)) // Windows ignores case
	})
}
