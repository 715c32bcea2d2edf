package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/waystation/waystation/internal/command"
	"github.com/waystation/waystation/internal/login"
	"github.com/waystation/waystation/internal/option"
	"github.com/waystation/waystation/internal/protocol/openid"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// loginTimeout is how long a person has to sign in.
const loginTimeout = 10 * time.Minute

func runLogin(ctx context.Context, cmd *command.Invocation) error {
	name := cmd.String("issuer", "", "`NAME` of the issuer, if the cluster has several at which people sign in")
	device := cmd.Bool("device", false, "show a code to enter in a browser on any device, as over SSH")
	port := cmd.Uint16("port", 0, "receive the issuer's answer on the port `N` of 127.0.0.1 (default: any free one)")
	printOnly := cmd.Bool("print", false, "print the current token of an earlier login, for another program")
	if err := cmd.ParseOperands("[flags]", 0, "the command takes no arguments: name the cluster with --addr"); err != nil {
		return err
	}
	store, addrs, err := command.Logins(cmd.Streams, command.AddrOrVariable(cmd.Streams, cmd.Addr))
	if err != nil {
		return err
	}
	if *printOnly {
		return printToken(ctx, cmd, store.Find(addrs))
	}
	l := &login.Login{Addrs: addrs}
	options, err := command.SignInOptions(ctx, cmd, func() string { return l.Tokens.ID })
	if err != nil {
		return err
	}
	if l.Option, err = chooseIssuer(options, *name); err != nil {
		return err
	}
	if l.Tokens, err = signIn(ctx, cmd.Streams, l.Option, *device, *port); err != nil {
		return fmt.Errorf("login: %w", err)
	}
	return keepLogin(ctx, cmd, store, l)
}

func printToken(ctx context.Context, cmd *command.Invocation, l *login.Login) error {
	if l == nil {
		return errors.New("login: you are not signed in for these addresses: run `waystation login`")
	}
	token, err := l.Token(ctx, "", cmd.OfProcess)
	if err != nil {
		return err
	}
	return cmd.Printf(map[string]string{"token": token}, "%s\n", token)
}

func chooseIssuer(options []*waystationv1.SignInOption, name string) (*waystationv1.SignInOption, error) {
	var names []string
	for _, o := range options {
		names = append(names, o.GetIssuer())
	}
	at := max(slices.Index(names, name), 0)
	switch {
	case len(options) == 0:
		return nil, errors.New("login: the cluster has no issuer at which people sign in: use a key, or ask an administrator for `issuer put --client-id`")
	case names[at] != name && (name != "" || len(names) > 1):
		return nil, command.Usagef("login: give --issuer, with one of: %s", command.Printable(strings.Join(names, ", ")))
	case options[at].GetClientId() == "":
		return nil, errors.New("login: only the console can use this issuer's client, because it has a secret: ask an administrator for `issuer put --terminal-client-id`")
	}
	return options[at], nil
}

func signIn(ctx context.Context, s command.Streams, o *waystationv1.SignInOption, device bool, port uint16) (openid.Tokens, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, loginTimeout, errors.New("nobody has signed in for ten minutes: run the command again"))
	defer cancel()
	client, err := openid.NewClient(o)
	switch {
	case err != nil:
		return openid.Tokens{}, err
	case !device:
		return signInWithBrowser(ctx, s, client, port)
	case o.GetEndpoints().GetDevice() == "":
		return openid.Tokens{}, errors.New("the issuer does not offer --device: give --port, and forward that port with ssh -L")
	}
	return client.OnAnotherDevice(ctx, func(page, code string) {
		fmt.Fprintf(s.Err, "Open %s and enter the code %s\n", command.Printable(page), command.Printable(code))
	})
}

// signInWithBrowser receives the issuer's answer on a loopback port (RFC 8252).
func signInWithBrowser(ctx context.Context, s command.Streams, client *openid.Client, port uint16) (openid.Tokens, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:"+strconv.Itoa(int(port)))
	if err != nil {
		return openid.Tokens{}, fmt.Errorf("%w: give another --port", err)
	}
	attempt, page := client.Begin("http://" + listener.Addr().String() + "/login")
	answers := make(chan *http.Request, 1)
	server := &http.Server{ReadHeaderTimeout: 10 * time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("state") != attempt.State { // any web page can send a request here, and must not end the wait
			http.Error(w, "This is not the answer to the sign-in that the terminal has begun.", http.StatusBadRequest)
			return
		}
		select {
		case answers <- r:
		default:
		}
		http.Error(w, "Waystation has the issuer's answer. Close this page, and return to the terminal.", http.StatusOK)
	})}
	defer command.InBackground(ctx, func(context.Context) { _ = server.Serve(listener) })() // it fails only when it is shut down
	defer stopServer(server)
	fmt.Fprintf(s.Err, "Sign in with a browser on this machine, or use --device:\n\n  %s\n\n", command.Printable(page))
	if s.OfProcess {
		openBrowser(s.Variable("BROWSER"), page)
	}
	select {
	case r := <-answers:
		if query := r.URL.Query(); query.Has("error") {
			return openid.Tokens{}, fmt.Errorf("the issuer refuses: %.200q", query.Get("error")+" "+query.Get("error_description"))
		}
		return client.Finish(ctx, attempt, r.URL.Query().Get("code"))
	case <-ctx.Done():
		return openid.Tokens{}, context.Cause(ctx)
	}
}

// stopServer lets the last answer leave, but does not wait for a browser's spare connections.
func stopServer(server *http.Server) {
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	if server.Shutdown(ctx) != nil {
		_ = server.Close() // the command ends anyway
	}
}

// openBrowser ignores failures, because the page's address is printed too.
func openBrowser(program, page string) {
	args := map[string][]string{"darwin": {"open"}, "windows": {"rundll32", "url.dll,FileProtocolHandler"}}[runtime.GOOS]
	switch {
	case !strings.HasPrefix(page, "https://") && !strings.HasPrefix(page, "http://"): // the address comes from the node
		return
	case program != "":
		args = []string{program}
	case args == nil:
		args = []string{"xdg-open"}
	}
	if browser := exec.Command(args[0], append(args[1:], page)...); browser.Start() == nil { //nolint:gosec,noctx // it outlives the command
		_ = browser.Process.Release()
	}
}

// keepLogin saves a login if the cluster accepts its token.
func keepLogin(ctx context.Context, cmd *command.Invocation, store login.Store, l *login.Login) error {
	// This call works in every namespace, and without one.
	reached, err := cmd.Node.ListNamespaces(ctx, &waystationv1.ListNamespacesRequest{Limit: 10})
	if err != nil {
		return err
	}
	if list := reached.GetNamespaces(); len(list) == 1 {
		l.Namespace = list[0].GetName()
	}
	path, err := store.Save(l)
	if err != nil {
		return fmt.Errorf("login: save the token: %w", err)
	}
	for _, variable := range []string{option.KeyVariable, option.KeyFileVariable, option.TokenCommandVariable} {
		if cmd.Variable(variable) != "" {
			cmd.Warn(variable + " is set, and commands prefer it to this login: unset it")
		}
	}
	var names []string
	for _, ns := range reached.GetNamespaces() {
		names = append(names, ns.GetName())
	}
	if reached.GetCursor() != "" {
		names = append(names, "…")
	}
	return cmd.Printf(map[string]string{"issuer": l.Option.GetIssuer(), "file": path}, "signed in at %s\nnamespaces: %s\nthe token is in %s\n",
		command.Printable(l.Option.GetIssuer()), command.Printable(strings.Join(names, ", ")), path)
}

func runLogout(ctx context.Context, cmd *command.Invocation) error {
	if err := cmd.ParseOperands("[flags]", 0, "the command takes no arguments: name the cluster with --addr"); err != nil {
		return err
	}
	store, addrs, err := command.Logins(cmd.Streams, command.AddrOrVariable(cmd.Streams, cmd.Addr))
	if err != nil {
		return err
	}
	logins, revoked := store.Sharing(addrs), true
	for _, l := range logins {
		if removed, err := l.Remove(ctx); !removed {
			return fmt.Errorf("logout: %w", err)
		} else if err != nil {
			revoked = false
			cmd.Warn(fmt.Sprintf("the login is deleted here, but not revoked (%v). A copy of it keeps working until you end its session at the issuer", err))
		}
	}
	text := "signed out"
	if len(logins) == 0 {
		text, revoked = "you were not signed in for these addresses", false
	} else if !revoked {
		text += " on this machine only"
	}
	return cmd.Printf(map[string]bool{"signed_out": len(logins) > 0, "revoked": revoked}, "%s\n", text)
}
