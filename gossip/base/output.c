/* SPDX-License-Identifier: MIT
 */
#include "gossip/base/output.h"

bool rf_output_put(struct rf_records *outputs, const struct rf_output *output)
{
    const struct rf_slice strings[RF_RECORD_STRINGS] = {rf_slice(output->bytes, output->bytes_size),
                                                        rf_slice(output->name, output->name_size),
                                                        rf_slice_text(output->text)};
    return rf_records_put(outputs, output, sizeof(*output), strings);
}

void rf_output_notice(struct rf_records *outputs, enum rf_notice notice, struct rf_slice name,
                      const struct rf_address *address, const char *text)
{
    struct rf_output output = {.type = RF_OUTPUT_NOTICE,
                               .notice = notice,
                               .name = (const char *)name.data,
                               .name_size = name.size,
                               .text = text};
    if (address != nullptr) {
        output.address = *address;
    }
    (void)rf_output_put(outputs, &output);
}

bool rf_output_next(struct rf_records *outputs, struct rf_output *ret_output)
{
    struct rf_slice strings[RF_RECORD_STRINGS];
    if (!rf_records_next(outputs, ret_output, sizeof(*ret_output), strings)) {
        *ret_output = (struct rf_output){.type = RF_OUTPUT_RESYNC};
        return rf_records_take_lost(outputs);
    }
    ret_output->bytes = strings[0].data;
    ret_output->name = (const char *)strings[1].data;
    ret_output->text = ret_output->text == nullptr ? nullptr : (const char *)strings[2].data;
    return true;
}
