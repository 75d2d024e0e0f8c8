/* SPDX-License-Identifier: MIT
 *
 * interrupt.h - lets Ctrl-C end a measurement early, so that its figures are still reported.
 */
#pragma once

/* Catches the next SIGINT, unless that signal is ignored. A second one ends the process. */
void rf_bench_catch_interrupt(void);

/* Threads: any. */
bool rf_bench_is_interrupted(void);
