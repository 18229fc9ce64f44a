// Keeps the WAL that a copy will need when it starts to stream, on its future upstream. Uses a
// temporary slot, which disappears with its connection, even if this process dies. The slot follows
// the source of the copy, so that a copy of hours does not keep hours of WAL.
#pragma once

#include <memory>
#include <string>

#include "async/asio.hpp"
#include "core/result.hpp"
#include "core/time.hpp"

namespace repld::postgres {

class wal_reservation {
public:
    // `upstream`: the server that keeps the WAL. `source`: the server that is copied, possibly the
    // same. Errors: those of connection::open(); postgres (no slot is free).
    [[nodiscard]] static task<result<std::shared_ptr<wal_reservation>>> begin(std::string upstream,
                                                                              std::string source);
    wal_reservation(const wal_reservation&) = delete;
    wal_reservation& operator=(const wal_reservation&) = delete;
    ~wal_reservation();

    // The copy is complete: all WAL from here on is kept.
    void hold();
    // False: a connection broke, and the WAL is not kept any more.
    [[nodiscard]] bool stands() const;

private:
    struct links;
    explicit wal_reservation(std::shared_ptr<links> l);
    static task<void> follow(std::shared_ptr<links> held);
    std::shared_ptr<links> links_;
};

}  // namespace repld::postgres
