/* SPDX-License-Identifier: MIT
 *
 * commands.c - the table of commands. With options.c, it drives parsing, help, completion and the
 * generated reference (tools/generate-reference).
 */
#include "tools/regfast/commands.h"

#include "core/base/countof.h"

constexpr int ARGUMENTS_ANY = 1 << 20; /* more than a command line holds */

/* Help lines are printed verbatim and must fit in 80 columns. */
static const struct cli_command commands[] = {
    {
        .name = "match",
        .arguments = "GROUP KEY...",
        .summary = "find the member that owns a key",
        .help = "Prints each key with the id and address of its owner. The KEY - reads keys\n"
                "from standard input, one per line. Lines end with LF or CRLF, and a UTF-8 BOM\n"
                "is skipped. Spaces belong to the key, and an empty line is the empty key.\n"
                "With -zone or -spread it also prints the zone of the member, and whether it is\n"
                "the owner.\n"
                "\n"
                "With -placement and -servers there is no GROUP, and no registry is queried.\n"
                "The result is the server that nginx, HAProxy, twemproxy or gRPC would choose.",
        .example = "$ regfast match web alice bob\n"
                   "KEY    MEMBER  ADDR\n"
                   "alice  web-1   10.0.0.7:80\n"
                   "bob    web-3   10.0.0.9:80\n"
                   "$ regfast match -placement nginx -servers a:80,b:80=2,c:80 /logo.png\n"
                   "KEY        SERVER\n"
                   "/logo.png  b:80",
        .run = rf_cli_match,
        .arguments_min = 1,
        .arguments_max = ARGUMENTS_ANY,
        .section = CLI_SECTION_QUERY,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_MATCH,
    },
    {
        .name = "owners",
        .arguments = "GROUP KEY N",
        .summary = "list the owner of a key and its successors",
        .help = "Prints N members for a key: its owner, then the members that would own it if\n"
                "those before them were removed. Use them as the replica set of the key. With\n"
                "ketama, ring_hash and haproxy another member may take over; explain shows\n"
                "which.",
        .example = "$ regfast owners web alice 2\n"
                   "MEMBER  ADDR\n"
                   "web-1   10.0.0.7:80\n"
                   "web-3   10.0.0.9:80",
        .run = rf_cli_owners,
        .arguments_min = 3,
        .arguments_max = 3,
        .section = CLI_SECTION_QUERY,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_OWNERS,
    },
    {
        .name = "members",
        .arguments = "GROUP",
        .summary = "list the members of a group",
        .help = "Prints the members of a group. A member's share of the keys is proportional to\n"
                "its WEIGHT. STATE is one of:\n"
                "  joining   waits for its first keys; -state and -json call it draining\n"
                "  alive     running\n"
                "  leaving   announced its leave, and still owns keys\n"
                "  draining  finishing its work; owns no keys\n"
                "  failed    crashed, or its lease expired; owns no keys\n"
                "  left      left gracefully; owns no keys\n"
                "HEALTH is the result of the health check. Only members IN RING own keys. An\n"
                "unhealthy member is not in the ring, unless too few are healthy (panic mode).\n"
                "REASON tells why a member got its state and health, and AGE when. A terminal\n"
                "omits SOURCE (gossip or lease) and META if no member has a lease or metadata.\n"
                "If members report their load, it adds the columns of regfast rebalancing GROUP.\n"
                "\n"
                "Unhealthy members come first, then those that failed, drain, are alive and\n"
                "left. Without -all it prints the 20 most recent that failed and that left, and\n"
                "a terminal gets 20 that are alive and 20 that drain. Standard error tells how\n"
                "many are not shown. -json is sorted by id, and counts them in omitted.",
        .example = "$ regfast members web\n"
                   "MEMBER  ADDR         WEIGHT  STATE   HEALTH   IN RING  REASON      AGE\n"
                   "web-2   10.0.0.8:80    1000  failed  -        no       crashed      5s\n"
                   "web-1   10.0.0.7:80    1000  alive   healthy  yes      registered   3h\n"
                   "$ regfast members web -state unhealthy,failed -meta zone=eu-1",
        .run = rf_cli_members,
        .arguments_min = 1,
        .arguments_max = 1,
        .section = CLI_SECTION_QUERY,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_FILTER,
    },
    {
        .name = "groups",
        .arguments = "",
        .summary = "list the groups",
        .help = "Prints each group with the number of members that are in the ring, unhealthy\n"
                "and failed, and the reason and age of its latest problem. Groups without a\n"
                "healthy owner come first, then those with unhealthy and with failed members.\n"
                "With -state or -meta it prints the groups that have such a member. A terminal\n"
                "needs -all for groups whose members have all left. In a pipe the columns are\n"
                "NAME, MEMBERS, IN RING, VERSION, DIGEST, PLACEMENT, UNHEALTHY, FAILED, REASON\n"
                "and its time.",
        .example = "$ regfast groups\n"
                   "GROUP           IN RING  UNHEALTHY  FAILED  PLACEMENT  REASON   AGE\n"
                   "web                   5          0       1  nginx      crashed   5s\n"
                   "registry-group        3          0       0  v2         -          -",
        .run = rf_cli_groups,
        .section = CLI_SECTION_QUERY,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_FILTER,
    },
    {
        .name = "watch",
        .arguments = "GROUP",
        .summary = "follow the changes of a group",
        .help = "Prints a line for each member (present), then one for each change (new,\n"
                "changed or removed), until interrupted. If the registry fails, the command\n"
                "continues with the next one. It reports on standard error when its view is\n"
                "stale, alone or live again, and when it refused the incomplete list of a\n"
                "restarted registry. Scripts and terminals of at least 100 columns also get\n"
                "REASON and META. The first lines are sorted and limited as for members. With\n"
                "-state or -meta, a change is printed if the member matches before or after it.",
        .example = "$ regfast watch web\n"
                   "TIME      CHANGE   MEMBER  ADDR         WEIGHT  STATE   HEALTH   IN RING\n"
                   "14:03:07  present  web-1   10.0.0.7:80    1000  alive   healthy  yes\n"
                   "14:05:12  new      web-2   10.0.0.8:80    1000  alive   healthy  yes",
        .run = rf_cli_watch,
        .arguments_min = 1,
        .arguments_max = 1,
        .section = CLI_SECTION_QUERY,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_FILTER | CLI_SCOPE_WATCH,
    },
    {
        .name = "run",
        .arguments = "-group GROUP -port PORT -- PROGRAM [ARGUMENT]...",
        .summary = "start a service and keep it registered",
        .help = "Starts the program, and joins the group once the port accepts connections. On\n"
                "Ctrl-C or SIGTERM the member drains, and then the program gets the signal.\n"
                "Other signals are forwarded immediately. When the program exits, the member\n"
                "leaves, or has failed if the status is not 0. This command exits with the\n"
                "program's status.",
        .example = "$ regfast run -group web -port 8081 -- python3 -m http.server 8081\n"
                   "joined group 'web' as 'myhost-8081' for 10.0.0.7:8081",
        .run = rf_cli_run,
        .arguments_min = 1,
        .arguments_max = ARGUMENTS_ANY,
        .section = CLI_SECTION_REGISTER,
        .scope = CLI_SCOPE_REGISTER | CLI_SCOPE_RUN,
    },
    {
        .name = "register",
        .arguments = "-group GROUP -id ID -addr HOST:PORT -check CHECK",
        .summary = "register a service that is already running",
        .help = "Joins the cluster as a member of the group, and leaves on Ctrl-C or SIGTERM.\n"
                "Run it beside a service that cannot register itself. If another node uses the\n"
                "id, the command waits until the id is free.",
        .example = "$ regfast register -group web -id web-1 -addr 10.0.0.7:80 -check tcp\n"
                   "joined group 'web' as 'web-1' for 10.0.0.7:80",
        .run = rf_cli_register,
        .section = CLI_SECTION_REGISTER,
        .scope = CLI_SCOPE_REGISTER,
    },
    {
        .name = "doctor",
        .arguments = "",
        .summary = "find what is wrong with the cluster, and how to fix it",
        .help = "Asks all registries, and checks their agreement, peer streams, clocks, ports,\n"
                "descriptors, versions, certificates and files, and the members, names, shares,\n"
                "load and pins of each group. Prints what is wrong, worst first, with a command\n"
                "and a section of docs/operations/runbook.md. Run a command after HOST# as root\n"
                "on that host. Nothing is changed. Problems that end within -wait are left out.\n"
                "Name all registries in -registries, so that a split cluster is noticed.\n"
                "\n"
                "Exits with 0 if there is no problem, 1 if there is one, and 4 if no registry\n"
                "answers. A token needs the grants monitor and read:*; without them, the exit\n"
                "status is 5 instead of 0.\n"
                "\n"
                "With -connect it also opens a TCP connection to each member that owns keys, and\n"
                "sends nothing. Run it on a client's host. It tries 256 addresses at a time, each\n"
                "for -timeout, and reports how many are left after ten times -timeout.\n"
                "\n"
                "With -agreement it only prints which registries agree with the majority, which\n"
                "differ and in what group, and which do not answer. It then exits with 0 if all\n"
                "agree, 1 if some differ, and 4 if some do not answer. With the grant monitor it\n"
                "also shows PLACEMENT, and exits with 1 if their tokens files differ.",
        .example =
            "$ regfast doctor\n"
            "warning   Registry 'r2' has a clock that is 90 s ahead of that of 'r1'.\n"
            "          Synchronize its clock.\n"
            "          10.0.0.2# timedatectl set-ntp true\n"
            "          Runbook: RegfastClockSkew\n"
            "\n"
            "Critical: 0. Warnings: 1. Registries that answer: 3 of 3. Failure tolerance: 1.\n"
            "$ regfast doctor -agreement\n"
            "REGISTRY  ADDR           STATE  VERSION  PLACEMENT  DIGEST            VERDICT\n"
            "r1        10.0.0.1:9800  alive       12  v2         5af0c3d2b1e49687  agrees\n"
            "r2        10.0.0.2:9800  alive       14  v2         5af0c3d2b1e49687  agrees",
        .run = rf_cli_doctor,
        .section = CLI_SECTION_DIAGNOSE,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_DOCTOR,
    },
    {
        .name = "explain",
        .arguments = "GROUP KEY",
        .summary = "show why a key belongs to a member",
        .help = "Prints the owner of a key, the member that would take over, and their shares\n"
                "of all keys. The result is computed from the member list; the command\n"
                "fails if the registry's answer differs. If a pin or rebalancing has moved the\n"
                "key, it says so, and names the original owner.",
        .example = "$ regfast explain web alice\n"
                   "alice -> web-1 (alive), next web-3\n"
                   "\n"
                   "MEMBER  ADDR         WEIGHT   SHARE\n"
                   "web-1   10.0.0.7:80    1000  49.2 %\n"
                   "web-3   10.0.0.9:80    1000  50.8 %",
        .run = rf_cli_explain,
        .arguments_min = 2,
        .arguments_max = 2,
        .section = CLI_SECTION_DIAGNOSE,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_EXPLAIN,
    },
    {
        .name = "history",
        .arguments = "GROUP [ID]",
        .summary = "list the changes of a group, with time and reason",
        .help = "Prints the latest changes of a group or of one member, oldest first, as the\n"
                "registry has seen them. It keeps 1000 for each group, and saves them in its\n"
                "-data-dir.",
        .example = "$ regfast history web web-2\n"
                   "TIME                      MEMBER  ADDR         STATE   IN RING  REASON\n"
                   "2026-03-01T09:12:40.118Z  web-2   10.0.0.8:80  alive   yes      registered\n"
                   "2026-03-01T13:05:09.250Z  web-2   10.0.0.8:80  failed  no       crashed",
        .run = rf_cli_history,
        .arguments_min = 1,
        .arguments_max = 2,
        .section = CLI_SECTION_DIAGNOSE,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_HISTORY,
    },
    {
        .name = "hot",
        .arguments = "GROUP",
        .summary = "list the most frequent keys",
        .help = "Prints the 20 hottest keys of a group, with their share of the lookups that\n"
                "reached the registries in about the last 20 seconds. Lookups in a client's\n"
                "local copy are not seen.\n"
                "\n"
                "Keys may be secrets, so each is shown as a keyed hash. With -admin, the column\n"
                "KEY has their text if that registry runs with -hot-key-text.",
        .example = "$ regfast hot web\n"
                   "HASH               SHARE  OWNER\n"
                   "5f0c9a3e71b2d4c7  31.2 %  web-3\n"
                   "c41d07b9e2a85f36   4.0 %  web-1",
        .run = rf_cli_hot,
        .arguments_min = 1,
        .arguments_max = 1,
        .section = CLI_SECTION_DIAGNOSE,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_ADMIN,
    },
    {
        .name = "what-if",
        .arguments = "GROUP [-remove ID]... [-add ID]... [-weight ID=N]...",
        .summary = "preview which keys a change would move",
        .help = "Prints how many keys a change to the group would move between which members,\n"
                "and the shares before and after. The tables have the 10 largest moves and\n"
                "changes of a share; -all and -json have all. Nothing is changed.\n"
                "\n"
                "-weight and -pin preview regfast weight and regfast pin. With -key, it also\n"
                "prints the owners of given keys before and after.\n"
                "\n"
                "The next weights that members have announced count as changes too. Without an\n"
                "option, it shows what the handovers in progress will move.",
        .example = "$ regfast what-if web -remove web-3\n"
                   "50.8 % of the keys of 'web' move.\n"
                   "\n"
                   "FROM   TO       KEYS\n"
                   "web-3  web-1  50.8 %\n"
                   "\n"
                   "MEMBER  WEIGHT   SHARE  WEIGHT AFTER  SHARE AFTER\n"
                   "web-1     1000  49.2 %          1000      100.0 %\n"
                   "web-3     1000  50.8 %             -            -",
        .run = rf_cli_what_if,
        .arguments_min = 1,
        .arguments_max = 1,
        .section = CLI_SECTION_DIAGNOSE,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_WHAT_IF,
    },
    {
        .name = "import",
        .arguments = "-servers LIST FILE",
        .summary = "find the placement that a proxy uses, from its log",
        .help = "Each line of FILE is KEY<TAB>SERVER, as logged by nginx or HAProxy; see\n"
                "docs/guides/migration.md. The FILE - is standard input. Tries the placements,\n"
                "and prints the best with the number of keys that agree, and then the commands\n"
                "that register the servers. In these, replace GROUP and HOST:PORT if they occur.\n"
                "Nothing is changed. If a key disagrees, or if there are fewer than 50 distinct\n"
                "keys or 5 for each server, it prints likely causes instead and exits with 1.\n"
                "It also does so if a ketama placement needs -hash-tag.",
        .example = "$ regfast import -group web -servers a:80,b:80=2 keys.log\n"
                   "Lines read: 900. Without a key or a server: 0. Distinct keys: 300.\n"
                   "Best placement: nginx. 300 of 300 keys agree; no others were checked.\n"
                   "The sample cannot tell it from nginx:binary_addr.\n"
                   "regfast register -group web -id a:80 -addr a:80 -check tcp\n"
                   "    -placement nginx -weight 1\n"
                   "regfast register -group web -id b:80 -addr b:80 -check tcp\n"
                   "    -placement nginx -weight 2",
        .run = rf_cli_import,
        .arguments_min = 1,
        .arguments_max = 1,
        .section = CLI_SECTION_DIAGNOSE,
        .scope = CLI_SCOPE_IMPORT,
    },
    {
        .name = "info",
        .arguments = "",
        .summary = "show a registry's status and counters",
        .help = "Prints the registry's version, settings and counters. registry -list-metrics\n"
                "describes the counters. A token needs the grant monitor.",
        .example = "$ regfast info\n"
                   "NAME             VALUE\n"
                   "program_version  0.6.0\n"
                   "node             r1",
        .run = rf_cli_info,
        .section = CLI_SECTION_DIAGNOSE,
        .scope = CLI_SCOPE_QUERY,
    },
    {
        .name = "drain",
        .arguments = "[GROUP ID]",
        .summary = "keep a member out of the ring, or list the drained ones",
        .help = "Moves the keys of a member to the others, until regfast undrain. The drain\n"
                "outlasts restarts of the member and of the registries, and expires when the\n"
                "member has been absent for 7 days. Without arguments, lists the drains.\n"
                "The keys' state moves only if the member uses the exclusive handover.\n"
                "\n"
                "Needs the admin socket, a token with the grant operate, or registries with\n"
                "-allow-leases and no tokens.",
        .example = "$ regfast drain web web-2 -reason 'new disk'\n"
                   "drained 'web-2' in group 'web'\n"
                   "$ regfast drain\n"
                   "GROUP  MEMBER  SINCE                     REASON\n"
                   "web    web-2   2026-03-01T13:05:09.250Z  new disk",
        .run = rf_cli_drain,
        .arguments_max = 2,
        .section = CLI_SECTION_OPERATE,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_ADMIN | CLI_SCOPE_DRAIN,
    },
    {
        .name = "undrain",
        .arguments = "GROUP ID",
        .summary = "give a drained member its keys back",
        .help = "Undoes regfast drain. A member that has set its own weight to 0\n"
                "stays out of the ring.",
        .example = "$ regfast undrain web web-2\n"
                   "undrained 'web-2' in group 'web'",
        .run = rf_cli_undrain,
        .arguments_min = 2,
        .arguments_max = 2,
        .section = CLI_SECTION_OPERATE,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_ADMIN,
    },
    {
        .name = "weight",
        .arguments = "[GROUP [ID N]]",
        .summary = "set a member's weight, or list such weights",
        .help = "Replaces the weight of a member by N, from 1 to 65535, until regfast unweight.\n"
                "X MEAN in regfast members is load per weight, so a lower weight can raise it.\n"
                "A member that sets its own weight to 0 still leaves the ring, slow start still\n"
                "applies, and so does a drain. The weight lasts as a drain does, and needs the\n"
                "same permission. regfast what-if -weight previews it. Without ID, lists the\n"
                "weights that are set.",
        .example = "$ regfast weight web web-2 500 -reason 'older host'\n"
                   "set the weight of 'web-2' to 500 in group 'web'\n"
                   "$ regfast weight\n"
                   "GROUP  MEMBER  WEIGHT  STATE   SINCE                     REASON\n"
                   "web    web-2      500  active  2026-03-01T13:05:09.250Z  older host",
        .run = rf_cli_weight,
        .arguments_max = 3,
        .section = CLI_SECTION_OPERATE,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_ADMIN | CLI_SCOPE_MARK,
    },
    {
        .name = "unweight",
        .arguments = "GROUP ID",
        .summary = "give a member its own weight back",
        .help = "Undoes regfast weight.",
        .example = "$ regfast unweight web web-2\n"
                   "restored the own weight of 'web-2' in group 'web'",
        .run = rf_cli_unweight,
        .arguments_min = 2,
        .arguments_max = 2,
        .section = CLI_SECTION_OPERATE,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_ADMIN,
    },
    {
        .name = "pin",
        .arguments = "[GROUP [KEY ID]]",
        .summary = "give one key to a member, or list the pins",
        .help = "Makes a member the owner of a key whenever it is in the ring, until regfast\n"
                "unpin. No other key moves. The group must have the placement v2, and can have\n"
                "1000 pins. A pin lasts as a drain does, and needs the same permission.\n"
                "\n"
                "Without KEY, lists the pins. A token without the grant operate sees only the\n"
                "hashes of their keys. Any STATE but active says why a pin has no effect.",
        .example = "$ regfast pin web acme web-3\n"
                   "pinned 'acme' to 'web-3' in group 'web'\n"
                   "$ regfast pin web\n"
                   "GROUP  KEY   MEMBER  STATE   SINCE                     REASON\n"
                   "web    acme  web-3   active  2026-03-01T13:05:09.250Z  -",
        .run = rf_cli_pin,
        .arguments_max = 3,
        .section = CLI_SECTION_OPERATE,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_ADMIN | CLI_SCOPE_MARK,
    },
    {
        .name = "unpin",
        .arguments = "GROUP KEY",
        .summary = "give a pinned key back to its original owner",
        .help = "Undoes regfast pin.",
        .example = "$ regfast unpin web acme\n"
                   "unpinned 'acme' in group 'web'",
        .run = rf_cli_unpin,
        .arguments_min = 2,
        .arguments_max = 2,
        .section = CLI_SECTION_OPERATE,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_ADMIN,
    },
    {
        .name = "rebalancing",
        .arguments = "[GROUP [on|off]]",
        .summary = "show rebalancing in a group, or stop and undo it",
        .help = "With off, all keys that rebalancing has moved go back to their original owners\n"
                "at once, and the members move no others. They still report their load. With on,\n"
                "members that have rebalancing among their options start again. The setting\n"
                "lasts as a drain does, and needs the same permission. Without arguments, lists\n"
                "the groups in which it is off.\n"
                "\n"
                "With only GROUP, lists its members. COST/MIN is the load that a member reports.\n"
                "X MEAN is that load for each unit of weight, as a multiple of the group's mean.\n"
                "LARGEST KEY is the share of one key, which the member names in its own log.\n"
                "REBALANCING is one of:\n"
                "  active    it moves keys if its load stays uneven\n"
                "  hold      it waits, because it has recently given or received keys\n"
                "  passive   it may receive keys, but has not turned rebalancing on\n"
                "  excluded  it has no report, is unhealthy, starting or draining, or has a pin\n"
                "            and the weight 1\n"
                "  off       an operator has turned rebalancing off",
        .example = "$ regfast rebalancing web off\n"
                   "turned rebalancing off in group 'web'",
        .run = rf_cli_rebalancing,
        .arguments_max = 2,
        .section = CLI_SECTION_OPERATE,
        .scope = CLI_SCOPE_QUERY | CLI_SCOPE_ADMIN | CLI_SCOPE_MARK,
    },
    {
        .name = "secure",
        .arguments = "init DIR | token DIR NAME GRANT... | revoke DIR NAME | renew DIR",
        .summary = "create certificates, the gossip key and tokens",
        .help = "Maintains the files for TLS, tokens and encrypted gossip. No registry is\n"
                "contacted: copy DIR/registry to each one, and send it SIGHUP for new tokens.\n"
                "  init    creates a CA, and DIR/registry for -secure-dir; overwrites nothing\n"
                "  token   adds a token, and writes it to DIR/NAME.token\n"
                "  revoke  removes a token\n"
                "  renew   replaces the certificate of the registries\n"
                "A GRANT is one of these, where a PATTERN is a group, or a prefix and *:\n"
                "  read:PATTERN      look up, list and watch\n"
                "  register:PATTERN  register and deregister by lease\n"
                "  operate:PATTERN   change drains, weights, pins and rebalancing\n"
                "  monitor           read metrics and status\n"
                "  members=N         quota of registered members; default 1000\n"
                "  points=N          quota of their ring points; default 1000000\n"
                "The NAME anonymous covers requests without a token, and dns covers DNS.",
        .example = "$ regfast secure init cluster -hosts 10.0.0.1,10.0.0.2,10.0.0.3\n"
                   "$ regfast secure token cluster shop 'read:*' 'register:shop-*'\n"
                   "cluster/shop.token: give it to the client, as REGFAST_TOKEN_FILE\n"
                   "cluster/registry/tokens: copy it to every registry, and reload each (SIGHUP)",
        .run = rf_cli_secure,
        .arguments_min = 1,
        .arguments_max = ARGUMENTS_ANY,
        .section = CLI_SECTION_OPERATE,
        .scope = CLI_SCOPE_SECURE,
    },
    {
        .name = "force-leave",
        .arguments = "NAME",
        .summary = "remove a failed member from the cluster",
        .help = "Marks a failed member as left, so that the cluster stops reconnecting to it.\n"
                "For a registry that has not been replaced, it also lowers the cluster size.\n"
                "Fails if the member is alive. Uses the admin socket.",
        .example = "$ regfast force-leave web-3\n"
                   "MEMBER  STATE\n"
                   "web-3   left",
        .run = rf_cli_force_leave,
        .arguments_min = 1,
        .arguments_max = 1,
        .section = CLI_SECTION_OPERATE,
        .scope = CLI_SCOPE_ADMIN | CLI_SCOPE_FORCE_LEAVE,
    },
    {
        .name = "cluster-size",
        .arguments = "[N]",
        .summary = "show or set the number of registries",
        .help = "A registry is current while it reaches more than half of this number. Set it\n"
                "when registries have died and will not be replaced. Uses the admin socket.",
        .example = "$ regfast cluster-size 1\n"
                   "SIZE  REACHABLE  CONNECTED\n"
                   "   1          1          1",
        .run = rf_cli_cluster_size,
        .arguments_max = 1,
        .section = CLI_SECTION_OPERATE,
        .scope = CLI_SCOPE_ADMIN,
    },
    {
        .name = "panic-threshold",
        .arguments = "[PERCENT]",
        .summary = "show or set when slow members keep their keys",
        .help = "While fewer than PERCENT of a group's members are healthy, those whose checks\n"
                "only time out keep their keys. It applies to all groups and registries. 0, the\n"
                "default, turns it off. Uses the admin socket.",
        .example = "$ regfast panic-threshold 50\n"
                   "50 %",
        .run = rf_cli_panic_threshold,
        .arguments_max = 1,
        .section = CLI_SECTION_OPERATE,
        .scope = CLI_SCOPE_ADMIN,
    },
    {
        .name = "keyring",
        .arguments = "list | rotate [FILE] | install KEY | use KEY | remove KEY",
        .summary = "list or rotate the gossip encryption keys",
        .help = "Lists or changes the gossip keys on every node, through the admin socket. NODES\n"
                "counts the nodes that have a key, IN USE those that encrypt with it.\n"
                "rotate installs a new key, uses it, and removes all others. It stops if a node\n"
                "does not answer or lacks the key, and may be repeated. With FILE it changes only\n"
                "that keyring file, one verified step per run, for you to copy to the nodes.\n"
                "Registries with -secure-dir or tokens need that. KEY is a fingerprint, or - to\n"
                "read a key in base64 from standard input.",
        .example = "$ regfast keyring list\n"
                   "FINGERPRINT       NODES  IN USE\n"
                   "8d1c6f0be27a4953      3       3",
        .run = rf_cli_keyring,
        .arguments_min = 1,
        .arguments_max = 2,
        .section = CLI_SECTION_OPERATE,
        .scope = CLI_SCOPE_ADMIN | CLI_SCOPE_KEYRING,
    },
    {
        .name = "ping",
        .arguments = "",
        .summary = "measure the round-trip time to a registry",
        .help = "Prints which registry answers, and the duration of one request. Exits with 4\n"
                "if none answers, or if that registry is stale or unavailable.",
        .example = "$ regfast ping\n"
                   "REGISTRY        TIME\n"
                   "127.0.0.1:9800  43 us",
        .run = rf_cli_ping,
        .section = CLI_SECTION_MEASURE,
        .scope = CLI_SCOPE_QUERY,
    },
    {
        .name = "bench",
        .arguments = "[BENCHMARK [OPTION]...]",
        .summary = "run a benchmark",
        .help = "Benchmarks a registry or this host:\n"
                "\n"
                "  load     throughput and latency of a running registry\n"
                "  client   the same through libregfast, for each kind of call\n"
                "  ceiling  upper bound on this host, with a server that does no work\n"
                "  compare  a registry against the ceiling, redis, nginx and others\n"
                "  scale    writes, memory and propagation of a cluster, against etcd\n"
                "  members  adds a group of fake members to a running registry\n"
                "  respond  the server of ceiling alone, for load from another host\n"
                "  ring     one lookup in the ring, without a network\n"
                "  local    one lookup by libregfast in the caller's process\n"
                "\n"
                "regfast bench BENCHMARK -help shows the options of each.",
        .example = "$ regfast bench load -group web\n"
                   "$ regfast bench compare -plot compare.svg",
        .run = rf_cli_bench,
        .arguments_max = ARGUMENTS_ANY,
        .section = CLI_SECTION_MEASURE,
        .is_pass_through = true,
    },
    {
        .name = "help",
        .arguments = "[COMMAND]",
        .summary = "show help",
        .help = "Prints the list of commands, or the help of one command.",
        .example = "$ regfast help match",
        .run = rf_cli_help,
        .arguments_max = 1,
    },
    {
        .name = "complete",
        .arguments = "-- WORD...",
        .summary = "print shell completions",
        .help = "Prints the completions of the last WORD. The completion scripts for bash, zsh\n"
                "and fish call it.",
        .example = "$ regfast complete -- mem\n"
                   "members\tlist the members of a group",
        .run = rf_cli_complete,
        .arguments_min = 2,
        .arguments_max = ARGUMENTS_ANY,
        .is_pass_through = true,
    },
};

const struct cli_program rf_cli_program = {
    .commands = commands,
    .commands_count = RF_COUNTOF(commands),
    .options = &rf_cli_options,
};
