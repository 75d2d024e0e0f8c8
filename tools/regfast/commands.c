/* SPDX-License-Identifier: MIT
 *
 * commands.c - the tables of commands and options: parsing, help and completion come from them.
 */
#include "tools/regfast/commands.h"

enum { ARGUMENTS_ANY = 1 << 20 /* more than a command line holds */ };

/* Lines of help are written as they are printed: at most 80 columns. */
static const struct cli_command commands[] = {
    {
        .name = "match",
        .arguments = "GROUP KEY...",
        .summary = "which member has a key",
        .help = "Prints each key, the member that has it, and the member's address. The KEY -\n"
                "stands for standard input, where each line is a key.\n\n"
                "With -placement and -servers there is no GROUP, and no registry is asked. The\n"
                "answer is what nginx, HAProxy, twemproxy or gRPC gives for these servers.",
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
        .section = CLI_SECTION_ASK,
        .scope = CLI_SCOPE_ASK | CLI_SCOPE_MATCH,
    },
    {
        .name = "owners",
        .arguments = "GROUP KEY N",
        .summary = "who has a key, and who is next in line",
        .help = "Prints N members for a key: first the one that has it, then those that would\n"
                "get it if the members before them went. These are good places for copies.\n"
                "In ketama, ring_hash and haproxy another member may get it: ask explain.",
        .example = "$ regfast owners web alice 2\n"
                   "MEMBER  ADDR\n"
                   "web-1   10.0.0.7:80\n"
                   "web-3   10.0.0.9:80",
        .run = rf_cli_owners,
        .arguments_min = 3,
        .arguments_max = 3,
        .section = CLI_SECTION_ASK,
        .scope = CLI_SCOPE_ASK,
    },
    {
        .name = "members",
        .arguments = "GROUP",
        .summary = "who is in a group",
        .help = "Prints the members of a group. A member with twice the WEIGHT gets twice as\n"
                "many keys. STATE is one of:\n"
                "  alive     gets keys\n"
                "  leaving   has said that it leaves, and still gets keys\n"
                "  draining  finishes its work, and gets no keys\n"
                "  failed    does not answer, and gets no keys\n"
                "  left      has left, and gets no keys\n"
                "HEALTH is the result of its check. Only members IN RING get keys. An unhealthy\n"
                "member is not in the ring, unless no member is healthy (panic mode).",
        .example = "$ regfast members web\n"
                   "MEMBER  ADDR         WEIGHT  STATE   HEALTH   IN RING\n"
                   "web-1   10.0.0.7:80    1000  alive   healthy  yes\n"
                   "web-2   10.0.0.8:80    1000  failed  -        no",
        .run = rf_cli_members,
        .arguments_min = 1,
        .arguments_max = 1,
        .section = CLI_SECTION_ASK,
        .scope = CLI_SCOPE_ASK,
    },
    {
        .name = "groups",
        .arguments = "",
        .summary = "which groups there are",
        .help = "Prints each group with the number of its members that get keys (IN RING), that\n"
                "are unhealthy, and that failed. -all adds empty groups. In a pipe\n"
                "all groups are printed: NAME, MEMBERS, IN RING, VERSION, DIGEST and PLACEMENT.",
        .example = "$ regfast groups\n"
                   "GROUP           IN RING  UNHEALTHY  FAILED  PLACEMENT\n"
                   "registry-group        3          0       0  v1\n"
                   "web                   5          0       1  nginx",
        .run = rf_cli_groups,
        .section = CLI_SECTION_ASK,
        .scope = CLI_SCOPE_ASK | CLI_SCOPE_GROUPS,
    },
    {
        .name = "watch",
        .arguments = "GROUP",
        .summary = "changes of a group, as they happen",
        .help = "Prints the members of a group, then a line for each change, until Ctrl-C. If\n"
                "the registry goes away, the command says so and continues with the next one.",
        .example = "$ regfast watch web\n"
                   "TIME      CHANGE   MEMBER  ADDR         WEIGHT  STATE   HEALTH   IN RING\n"
                   "14:03:07  present  web-1   10.0.0.7:80    1000  alive   healthy  yes\n"
                   "14:05:12  new      web-2   10.0.0.8:80    1000  alive   healthy  yes",
        .run = rf_cli_watch,
        .arguments_min = 1,
        .arguments_max = 1,
        .section = CLI_SECTION_ASK,
        .scope = CLI_SCOPE_ASK,
    },
    {
        .name = "run",
        .arguments = "-group GROUP -port PORT -- PROGRAM [ARGUMENT]...",
        .summary = "start a service, and keep it in a group while it answers",
        .help = "Starts the program, and joins the group when the port answers. On Ctrl-C or\n"
                "SIGTERM the member first gives its keys away, and then the program gets the\n"
                "signal. Other signals are passed on at once. When the program ends, the member\n"
                "leaves, and this command ends with the program's exit code.",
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
        .arguments = "-group GROUP -id ID -addr HOST:PORT",
        .summary = "keep a service in a group while this command runs",
        .help = "Joins the cluster as a member of the group, and leaves on Ctrl-C or SIGTERM.\n"
                "Run it beside a service that cannot register itself. With -check the member\n"
                "gets no keys while the service does not answer. If another node already uses\n"
                "this id, the command waits until the id is free.",
        .example =
            "$ regfast register -group web -id web-1 -addr 10.0.0.7:80 -registries 10.0.0.1\n"
            "joined group 'web' as 'web-1' for 10.0.0.7:80",
        .run = rf_cli_register,
        .section = CLI_SECTION_REGISTER,
        .scope = CLI_SCOPE_REGISTER,
    },
    {
        .name = "explain",
        .arguments = "GROUP KEY",
        .summary = "why a key belongs to a member",
        .help = "Prints the member that has a key, who takes over if that one goes, and\n"
                "everybody's share of all keys. With -verbose also the key's hash and its place\n"
                "on the ring. The answer is computed from the list of members and compared with\n"
                "the registry's: if they differ, the command fails.",
        .example = "$ regfast explain web alice\n"
                   "alice -> web-1 (alive), next web-3\n"
                   "\n"
                   "MEMBER  ADDR         WEIGHT   SHARE\n"
                   "web-1   10.0.0.7:80    1000  49.2 %\n"
                   "web-3   10.0.0.9:80    1000  50.8 %",
        .run = rf_cli_explain,
        .arguments_min = 2,
        .arguments_max = 2,
        .section = CLI_SECTION_LOOK_INTO,
        .scope = CLI_SCOPE_ASK | CLI_SCOPE_EXPLAIN,
    },
    {
        .name = "what-if",
        .arguments = "GROUP [-remove ID]... [-add ID]... [-weight ID=N]...",
        .summary = "which keys a change would move",
        .help = "Prints how many keys a change of the group would move, from whom to whom, and\n"
                "everybody's share before and after. Nothing is changed.",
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
        .section = CLI_SECTION_LOOK_INTO,
        .scope = CLI_SCOPE_ASK | CLI_SCOPE_WHAT_IF,
    },
    {
        .name = "import",
        .arguments = "FILE",
        .summary = "servers of nginx, HAProxy or twemproxy as groups",
        .help = "Reads a configuration of nginx, HAProxy or twemproxy. Prints each upstream,\n"
                "backend or pool, how to register its servers, and which keys would then move.\n"
                "Nothing is changed. Lines that were not understood are named at the end, and\n"
                "the exit code is then 1.",
        .example = "$ regfast import nginx.conf\n"
                   "upstream cache (nginx.conf:12): hash $request_uri consistent\n"
                   "No key moves. With another placement about 44 % would.\n"
                   "Register with: -placement nginx -hash-key HASH_KEY -weight WEIGHT\n"
                   "SERVER       ADDR         HASH_KEY     WEIGHT  STATE\n"
                   "10.0.0.7     10.0.0.7:80  10.0.0.7          1  up\n"
                   "10.0.0.8:81  10.0.0.8:81  10.0.0.8:81       2  up",
        .run = rf_cli_import,
        .arguments_min = 1,
        .arguments_max = 1,
        .section = CLI_SECTION_LOOK_INTO,
        .scope = CLI_SCOPE_IMPORT,
    },
    {
        .name = "verify",
        .arguments = "",
        .summary = "whether all registries give the same answers",
        .help = "Asks every registry of the cluster what it knows, and prints who agrees with\n"
                "the majority, who differs and in which group, and who does not answer. Exits\n"
                "with 0 if all agree, 1 if some differ, 4 if some do not answer.",
        .example = "$ regfast verify\n"
                   "REGISTRY  ADDR           STATE  VERSION  PLACEMENT  DIGEST            VERDICT\n"
                   "r1        10.0.0.1:9800  alive       12  v1         5af0c3d2b1e49687  agrees\n"
                   "r2        10.0.0.2:9800  alive       14  v1         5af0c3d2b1e49687  agrees",
        .run = rf_cli_verify,
        .section = CLI_SECTION_LOOK_INTO,
        .scope = CLI_SCOPE_ASK | CLI_SCOPE_VERIFY,
    },
    {
        .name = "info",
        .arguments = "",
        .summary = "what a registry says about itself",
        .help = "Prints the registry's version, its settings and its counters. registry\n"
                "-list-metrics explains the counters.",
        .example = "$ regfast info\n"
                   "NAME             VALUE\n"
                   "program_version  0.1.0\n"
                   "node             r1",
        .run = rf_cli_info,
        .section = CLI_SECTION_LOOK_INTO,
        .scope = CLI_SCOPE_ASK,
    },
    {
        .name = "force-leave",
        .arguments = "NAME",
        .summary = "give up a member that failed",
        .help = "Declares that a failed member has left: nobody tries to reach it any more.\n"
                "Fails if the member is alive.",
        .example = "$ regfast force-leave web-3\n"
                   "MEMBER  STATE\n"
                   "web-3   left",
        .run = rf_cli_forget,
        .arguments_min = 1,
        .arguments_max = 1,
        .section = CLI_SECTION_OPERATE,
        .scope = CLI_SCOPE_ADMIN | CLI_SCOPE_FORGET,
    },
    {
        .name = "keyring",
        .arguments = "list | install KEY | use KEY | remove KEY",
        .summary = "list or change the keys that encrypt gossip",
        .help = "Changes the keys that encrypt the cluster's gossip, on every node. To replace a\n"
                "key: install the new one, use it, remove the old one. Wait for each step to\n"
                "succeed. NODES is how many nodes have a key, IN USE how many encrypt with it.\n"
                "Exits with 0 if every node has done it.",
        .example = "$ regfast keyring list\n"
                   "KEY                       NODES  IN USE\n"
                   "pUqJrVyVRj5jsiYEkM/tFQ==      3       3",
        .run = rf_cli_keys,
        .arguments_min = 1,
        .arguments_max = 2,
        .section = CLI_SECTION_OPERATE,
        .scope = CLI_SCOPE_ADMIN | CLI_SCOPE_KEYS,
    },
    {
        .name = "ping",
        .arguments = "",
        .summary = "how long a registry takes to answer",
        .help = "Prints which registry answers, and how long one request takes. Exits with 4 if\n"
                "none answers, or if the one that does has not joined the others or is cut off\n"
                "from them.",
        .example = "$ regfast ping\n"
                   "REGISTRY        TIME\n"
                   "127.0.0.1:9800  43 us",
        .run = rf_cli_ping,
        .section = CLI_SECTION_MEASURE,
        .scope = CLI_SCOPE_ASK,
    },
    {
        .name = "bench",
        .arguments = "[BENCHMARK [OPTION]...]",
        .summary = "speed of a registry, and of this machine",
        .help = "Measures a registry, or what this machine can do:\n\n"
                "  load     requests a second and latency of a running registry\n"
                "  ceiling  what this machine can do: no registry can be faster\n"
                "  compare  a registry beside the ceiling, redis, nginx and others\n"
                "  members  adds a group of fake members to a running registry\n"
                "  respond  the server of ceiling, for load from another machine\n"
                "  ring     one lookup in the ring, without a network\n"
                "  local    one lookup by libregfast in the caller's process\n\n"
                "regfast bench BENCHMARK -help shows the options of each.",
        .example = "$ regfast bench load -group web\n"
                   "$ regfast bench compare -plot compare.svg",
        .run = rf_cli_bench,
        .arguments_max = ARGUMENTS_ANY,
        .section = CLI_SECTION_MEASURE,
        .takes_all = true,
    },
    {
        .name = "help",
        .arguments = "[COMMAND]",
        .summary = "help, or that of a command",
        .help = "Prints the list of commands, or the help of one.",
        .example = "$ regfast help match",
        .run = rf_cli_help,
        .arguments_max = 1,
    },
    {
        .name = "complete",
        .arguments = "-- WORD...",
        .summary = "what may stand in place of the last word",
        .help = "Prints what may stand in place of the last WORD. The completion of shells asks\n"
                "this.",
        .example = "$ regfast complete -- mem\n"
                   "members\twho is in a group",
        .run = rf_cli_complete,
        .arguments_min = 2,
        .arguments_max = ARGUMENTS_ANY,
        .takes_all = true,
    },
};

struct cli_options rf_cli_values = {
    .program = &rf_cli_program,
    .registration = {.size = sizeof(struct regfast_register_options)},
};

static const char *const format_choices[] = {"nginx", "haproxy", "twemproxy", NULL};
static const char *const profile_choices[] = {"lan", "wan", "local", NULL};

static const struct rf_option table[] = {
    {"admin", "PATH",
     "Admin socket of a registry: admin.sock in its -data-dir, or the -admin PATH that it was "
     "started with. Default: REGFAST_ADMIN in the environment.",
     RF_OPTION_TEXT, .scope = CLI_SCOPE_ADMIN, .text = &rf_cli_values.admin},
    {"all", NULL, "Show groups without living members too.", RF_OPTION_FLAG,
     .scope = CLI_SCOPE_GROUPS, .flag = &rf_cli_values.all},
    {"verbose", NULL, "Show the key's hash and its place on the ring too.", RF_OPTION_FLAG,
     .scope = CLI_SCOPE_EXPLAIN, .flag = &rf_cli_values.verbose},
    {"prune", NULL, "Forget the member at once, instead of in 24 hours.", RF_OPTION_FLAG,
     .scope = CLI_SCOPE_FORGET, .flag = &rf_cli_values.prune},
    {"group", "GROUP", "The group to join.", RF_OPTION_TEXT, .scope = CLI_SCOPE_REGISTER,
     .text = &rf_cli_values.registration.group},
    {"port", "PORT", "The port of this machine at which the program listens.", RF_OPTION_NUMBER,
     .min = 1, .max = 65535, .scope = CLI_SCOPE_RUN, .number32 = &rf_cli_values.port},
    {"check", "CHECK",
     "tcp, an HTTP or HTTPS URL such as http://127.0.0.1:8081/health, a shell command, or none. "
     "After three "
     "failed checks the member gets no keys, until one passes. tcp does not notice a service that "
     "hangs. Default: tcp for run, none for register.",
     RF_OPTION_TEXT, .scope = CLI_SCOPE_REGISTER, .text = &rf_cli_values.check},
    {"check-interval", "DURATION",
     "Time from one check to the next. A check fails after half of it.", RF_OPTION_DURATION,
     .min = 10, .max = 3600 * 1000, .scope = CLI_SCOPE_REGISTER, .default_value = "1s",
     .number32 = &rf_cli_values.check_interval_ms},
    {"restart", NULL, "Start the program again when it ends: after 1 s, 2 s, 4 s, up to 60 s.",
     RF_OPTION_FLAG, .scope = CLI_SCOPE_RUN, .flag = &rf_cli_values.restart},
    {"grace", "DURATION", "Time that the program gets to end, before it is killed.",
     RF_OPTION_DURATION, .max = 24 * 3600 * 1000, .scope = CLI_SCOPE_RUN, .default_value = "5s",
     .number32 = &rf_cli_values.grace_ms},
    {"id", "ID", "The member's name, unique in the cluster. Default for run: HOSTNAME-PORT.",
     RF_OPTION_TEXT, .scope = CLI_SCOPE_REGISTER, .text = &rf_cli_values.registration.id},
    {"addr", "HOST:PORT",
     "The service's address, which clients are given. Default for run: this machine, with -port.",
     RF_OPTION_HOST_PORT, .scope = CLI_SCOPE_REGISTER, .text = &rf_cli_values.registration.addr},
    {"bind", "HOST:PORT",
     "Own gossip address, UDP and TCP. Port 0 takes any free one. Default: all addresses, any "
     "port; 127.0.0.1 in a cluster on loopback.",
     RF_OPTION_BIND, .port_default = 7370, .scope = CLI_SCOPE_REGISTER, .may_be_empty = true,
     .text = &rf_cli_values.registration.bind},
    {"bind-advertise", "HOST:PORT",
     "Gossip address that the others are told. Default: the address of -bind.", RF_OPTION_HOST_PORT,
     .port_default = 7370, .scope = CLI_SCOPE_REGISTER, .may_be_empty = true,
     .text = &rf_cli_values.registration.bind_advertise},
    {"encrypt", "KEY",
     "The cluster's key for gossip: base64 of 16, 24 or 32 bytes. "
     "Other users of this machine can see it; -keyring-file or the variable REGFAST_ENCRYPT hides "
     "it.",
     RF_OPTION_TEXT, .scope = CLI_SCOPE_REGISTER, .text = &rf_cli_values.registration.encrypt},
    {"keyring-file", "FILE",
     "File with the cluster's keys for gossip, as serf writes it, mode 0600. "
     "Replaces -encrypt.",
     RF_OPTION_TEXT, .scope = CLI_SCOPE_REGISTER, .text = &rf_cli_values.registration.keyring_file},
    {"label", "NAME", "The cluster's label, if it has one.", RF_OPTION_TEXT,
     .scope = CLI_SCOPE_REGISTER, .text = &rf_cli_values.registration.label},
    {"profile", "PROFILE", "Timing of gossip, equal on all nodes: lan, wan or local.",
     RF_OPTION_CHOICE, .choices = profile_choices, .scope = CLI_SCOPE_REGISTER,
     .default_value = "lan", .text = &rf_cli_values.registration.profile},
    {"drain", "DURATION",
     "Finish for this long before leaving: the member gets no new keys, and ends what it has "
     "begun. Default: 2s for run, 0 for register.",
     RF_OPTION_DURATION, .max = 24 * 3600 * 1000, .scope = CLI_SCOPE_REGISTER,
     .is_given = &rf_cli_values.has_drain, .number32 = &rf_cli_values.drain_ms},
    {"weight", "N",
     "Twice the weight, twice as many keys. Default: 1000; 10000 beside a Go registry, or if most "
     "members of the group have 10000; 1 with the placement of another program.",
     RF_OPTION_TEXT_LIST, .scope = CLI_SCOPE_REGISTER, .list = &rf_cli_values.weight},
    {"placement", "RULE",
     "The rule that gives keys to members: v1, crc32, nginx, ketama, ring_hash or haproxy. "
     "Default: the registries' own.",
     RF_OPTION_TEXT, .scope = CLI_SCOPE_REGISTER, .text = &rf_cli_values.registration.placement},
    {"hash-key", "TEXT",
     "The member as the placement's program knows it, for example cache1:80 from a server line "
     "of nginx. Default: the address.",
     RF_OPTION_TEXT, .scope = CLI_SCOPE_REGISTER, .text = &rf_cli_values.registration.hash_key},
    {"placement", "RULE",
     "The rule for -servers: nginx, ketama, ring_hash, haproxy, v1 and more; see man regfast.",
     RF_OPTION_TEXT, .scope = CLI_SCOPE_MATCH, .text = &rf_cli_values.registration.placement},
    {"servers", "LIST",
     "Servers to choose from: SERVER[=WEIGHT][@HASH_KEY],... Write each as the program's file "
     "does. "
     "HASH_KEY is its name in twemproxy, or its id in HAProxy.",
     RF_OPTION_TEXT, .scope = CLI_SCOPE_MATCH, .text = &rf_cli_values.servers},
    {"format", "PROGRAM",
     "Whose file it is: nginx, haproxy or twemproxy. Default: what it looks like.",
     RF_OPTION_CHOICE, .choices = format_choices, .scope = CLI_SCOPE_IMPORT,
     .text = &rf_cli_values.format},
    {"relay-factor", "N", "Let this many other nodes repeat each answer, in case one is lost.",
     RF_OPTION_NUMBER, .max = 5, .scope = CLI_SCOPE_KEYS, .default_value = "0",
     .number = &rf_cli_values.relay},
    {"wait", "DURATION", "Retry for up to this long while registries differ or do not answer.",
     RF_OPTION_DURATION, .max = 3600 * 1000, .scope = CLI_SCOPE_VERIFY, .default_value = "5s",
     .number = &rf_cli_values.wait_ms},
    {"remove", "ID", "A member that goes. May be repeated.", RF_OPTION_TEXT_LIST,
     .scope = CLI_SCOPE_WHAT_IF, .list = &rf_cli_values.remove},
    {"add", "ID[:WEIGHT][@HASH_KEY]",
     "A member that joins. Default for WEIGHT: what it had before, or what register would take. "
     "HASH_KEY is its address, for the placements of other programs. May be repeated.",
     RF_OPTION_TEXT_LIST, .scope = CLI_SCOPE_WHAT_IF, .list = &rf_cli_values.add},
    {"weight", "ID=N", "A member whose weight changes to N. May be repeated.", RF_OPTION_TEXT_LIST,
     .scope = CLI_SCOPE_WHAT_IF, .list = &rf_cli_values.weight},
    {"registries", "HOST:PORT,...",
     "Registries to contact, in order. A host without a port means 9800. May be repeated, or set "
     "by REGFAST_REGISTRIES.",
     RF_OPTION_HOST_PORTS, .short_name = "s", .port_default = CLI_PORT_DEFAULT,
     .scope = CLI_SCOPE_ASK | CLI_SCOPE_REGISTER | CLI_SCOPE_COMMON,
     .default_value = CLI_SERVER_DEFAULT, .text = &rf_cli_values.server,
     .is_given = &rf_cli_values.has_server},
    {"timeout", "DURATION", "Longest wait for an answer.", RF_OPTION_DURATION, .min = 1,
     .max = 3600000, .scope = CLI_SCOPE_ASK | CLI_SCOPE_ADMIN | CLI_SCOPE_COMMON,
     .number = &rf_cli_values.timeout_ms},
    {"json", NULL, "Print JSON.", RF_OPTION_FLAG, .flag = &rf_cli_values.json},
    {"help", NULL, "Print this help.", RF_OPTION_FLAG, .short_name = "h",
     .flag = &rf_cli_values.help},
    {"version", NULL, "Print the program's version.", RF_OPTION_FLAG,
     .flag = &rf_cli_values.version},
};

static const struct rf_options options = {table, sizeof(table) / sizeof(table[0])};

const struct cli_program rf_cli_program = {
    .commands = commands,
    .commands_count = sizeof(commands) / sizeof(commands[0]),
    .options = &options,
};
