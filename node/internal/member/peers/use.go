package peers

import (
	"context"
	"time"

	"google.golang.org/grpc"
)

// slowCall is the time after which an unanswered call suggests a broken link. A call that is answered sooner has proved that the link works.
const slowCall = 400 * time.Millisecond

// ReportUse makes the pool report when calls depend on the link to a node: at each message that a stream sends, and when a unary call
// has had no answer for 400 ms. The pool calls user once for each connection, and then calls the result for each such event. Neither
// function may block. ReportUse must be called before the pool is used.
func (p *Pool) ReportUse(user func(node string) func()) { p.user = user }

func withUseReports(report func()) []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			defer time.AfterFunc(slowCall, report).Stop()
			return invoke(ctx, method, req, reply, cc, opts...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			report() // opening blocks while there is no connection
			s, err := open(ctx, desc, cc, method, opts...)
			if err != nil {
				return nil, err
			}
			return reportingStream{s, report}, nil
		}),
	}
}

type reportingStream struct {
	grpc.ClientStream
	report func()
}

// SendMsg implements grpc.ClientStream.
func (s reportingStream) SendMsg(m any) error {
	s.report()
	return s.ClientStream.SendMsg(m)
}
