// Shorthand inside `void fields(auto& field)` for members whose key is their own name:
// API_FIELDS(node, dry_run) stands for field("node", node), field("dry_run", dry_run). Renaming
// such a member changes the protocol.
#pragma once

#include <boost/preprocessor/seq/for_each.hpp>
#include <boost/preprocessor/stringize.hpp>
#include <boost/preprocessor/variadic/to_seq.hpp>

#define API_FIELD(unused, visit, name) visit(BOOST_PP_STRINGIZE(name), name),
#define API_FIELD_LIST(visit, ...) \
    (BOOST_PP_SEQ_FOR_EACH(API_FIELD, visit, BOOST_PP_VARIADIC_TO_SEQ(__VA_ARGS__)) void())

#define API_FIELDS(...) API_FIELD_LIST(field, __VA_ARGS__)
#define API_FIELDS_IF_SET(...) API_FIELD_LIST(field.if_set, __VA_ARGS__)
