package meta

import (
	"fmt"
	"reflect"

	"github.com/waystation/waystation/messages/envelope"
)

// Describe returns a readable form of the command in an entry of the meta group. It returns "" for
// commands that nodes repeat automatically, such as reports.
func Describe(entry []byte) (string, error) {
	env, body, err := envelope.Parse(entry)
	if err != nil {
		return "", err
	}
	cmd, err := decodeCommand(env.Kind, body)
	if err != nil {
		return "", err
	}
	switch cmd.(type) {
	case *Init, *OpenProducer, *EnsureGroup, *JoinNode, *SetNodeState, *SetGroup, *DropGroup:
		return fmt.Sprintf("%s %+v", reflect.TypeOf(cmd).Elem().Name(), reflect.ValueOf(cmd).Elem()), nil
	}
	return "", nil
}
