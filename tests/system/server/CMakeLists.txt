# SPDX-License-Identifier: MIT
# The server on real sockets (127.0.0.1). Each program runs once for each engine that
# tests/support/test_server.h names.
file(GLOB server_sources CONFIGURE_DEPENDS test_*.c)
foreach(source ${server_sources})
    get_filename_component(name ${source} NAME_WE)
    add_executable(${name} ${source})
    set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
    target_link_libraries(${name} PRIVATE rf_net rf_core rf_cmocka Threads::Threads)
    if(name MATCHES "_faults$") # these let the kernel's answers fail: faulty_kernel.h
        target_link_libraries(${name} PRIVATE PkgConfig::RF_URING)
        foreach(call io_uring_submit io_uring_submit_and_wait io_uring_submit_and_wait_timeout
                io_uring_submit_and_get_events epoll_wait epoll_ctl accept4 recv send read close
                listen malloc calloc rf_uring_submit_and_wait)
            target_link_options(${name} PRIVATE LINKER:--wrap=${call})
        endforeach()
    endif()
    foreach(engine uring uring-poll uring-plain epoll)
        add_test(NAME server.${name}.${engine} COMMAND ${name} ${engine})
        set_tests_properties(server.${name}.${engine} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 300
                             LABELS "server;threads")
    endforeach()
endforeach()

rf_label(realtime "test_(engine|faults|limits|start_stop|watch)") # they measure timeouts
