// An application with pgx's pool; drivers.py has the contract.
package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v4"
	"github.com/jackc/pgx/v4/pgxpool"
	"golang.org/x/sys/unix"
)

func open(dsn string) (*pgxpool.Pool, error) {
	config, err := pgxpool.ParseConfig(dsn)
	if err != nil {
		return nil, err
	}
	dialer := net.Dialer{Timeout: time.Second, KeepAlive: time.Second}
	dialer.Control = func(_, _ string, socket syscall.RawConn) error {
		return socket.Control(func(fd uintptr) {
			unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 30000)
		})
	}
	config.ConnConfig.DialFunc = dialer.DialContext
	config.ConnConfig.ConnectTimeout = 10 * time.Second
	config.ConnConfig.PreferSimpleProtocol = os.Getenv("POOLED") != ""
	config.LazyConnect = true
	return pgxpool.ConnectConfig(context.Background(), config)
}

func work(worker int, pool *pgxpool.Pool) {
	for ctx := context.Background(); ; time.Sleep(100 * time.Millisecond) {
		var server string
		err := pool.BeginFunc(ctx, func(tx pgx.Tx) error { return tx.QueryRow(ctx, os.Args[3]).Scan(&server) })
		if err != nil {
			server = "error " + strings.ReplaceAll(err.Error(), "\n", " ")
		}
		fmt.Println(worker, server)
	}
}

func main() {
	pool, err := open(os.Args[1])
	if err != nil {
		panic(err)
	}
	go work(0, pool)
	work(1, pool)
}
