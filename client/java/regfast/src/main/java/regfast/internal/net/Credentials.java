// SPDX-License-Identifier: MIT
package regfast.internal.net;

import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.cert.CertificateException;
import java.time.Duration;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManager;
import regfast.RegfastException;
import regfast.RegfastException.Code;
import regfast.internal.TextFile;
import regfast.internal.Threads;

/** The CAs and the token of a client. While a file is unusable, its last contents are used. */
public final class Credentials {
    /** Instead of a file, selects the CAs of the JVM. */
    public static final String SYSTEM_CAS = "system";

    private static final String DEFAULT_SERVER_NAME = "registry-group.regfast";
    private static final String[] PROTOCOLS = {"TLSv1.3"};
    private static final Pattern TOKEN = Pattern.compile("[!-~]{1,255}");
    private static final Duration POLL_INTERVAL = Duration.ofSeconds(2);

    private final String caFile;
    private final String serverName;
    private final String givenToken;
    private final Optional<ReloadedFile<TrustManager[]>> cas;
    private final Optional<ReloadedFile<String>> fileToken;

    /**
     * Each argument may be empty.
     *
     * @throws IllegalArgumentException if they contradict each other, or a file is unusable
     */
    public Credentials(String caFile, String serverName, String tokenFile, String token) {
        if (!token.isEmpty() && !tokenFile.isEmpty()) {
            throw new IllegalArgumentException("set only one of token and tokenFile");
        }
        if (tokenFile.contains("rft_") && !Files.exists(Path.of(tokenFile))) {
            // The message leaves the secret out.
            throw new IllegalArgumentException(
                    "the token file does not exist; expected a path, not a token");
        }
        if (!serverName.isEmpty() && caFile.isEmpty()) {
            throw new IllegalArgumentException(
                    "serverName '" + serverName + "': needs TLS; set caFile or REGFAST_CA");
        }
        this.caFile = caFile;
        this.serverName = serverName;
        this.cas =
                !usesTls() || caFile.equals(SYSTEM_CAS)
                        ? Optional.empty()
                        : Optional.of(new ReloadedFile<>("CA file", caFile, CaFile::trustManagers));
        this.fileToken =
                tokenFile.isEmpty()
                        ? Optional.empty()
                        : Optional.of(
                                new ReloadedFile<>(
                                        "token file", tokenFile, Credentials::parseToken));
        try {
            this.givenToken = token.isEmpty() ? token : checkToken(token);
            if (usesTls()) {
                loadTls();
            }
        } catch (IOException e) {
            throw new IllegalArgumentException(e.getMessage(), e);
        }
    }

    public boolean usesTls() {
        return !caFile.isEmpty();
    }

    /** Reads the file again, and returns the token or an empty string. */
    public String token() {
        return fileToken.map(ReloadedFile::reload).orElse(givenToken);
    }

    /** Makes the file count as unusable while it has this token. */
    public void setRefusedToken(Optional<String> token) {
        fileToken.ifPresent(file -> file.setRefused(token));
    }

    private static String parseToken(byte[] data) throws IOException {
        return checkToken(TextFile.textOf(data).strip());
    }

    private static String checkToken(String text) throws IOException {
        if (text.toLowerCase(Locale.ROOT).startsWith("bearer ")) {
            throw new IOException("the token begins with 'Bearer '; remove that word");
        }
        if (text.isEmpty()) {
            throw new IOException("the token is empty");
        }
        if (!TOKEN.matcher(text).matches()) {
            throw new IOException(
                    "expected one line with a token of 1 to 255 printable ASCII characters,"
                            + " without spaces");
        }
        if (text.startsWith("\"") || text.startsWith("'")) {
            throw new IOException("the token has quotes; remove them");
        }
        return text;
    }

    private Stream<ReloadedFile<?>> files() {
        return Stream.concat(fileToken.stream(), cas.stream());
    }

    /** Keeps reading the files, so that a bad one is reported before a connection needs it. */
    void poll(Threads threads) {
        if (files().findAny().isPresent()) {
            var _ =
                    threads.schedule(
                            POLL_INTERVAL,
                            () -> {
                                try {
                                    files().forEach(ReloadedFile::reload);
                                } finally {
                                    poll(threads);
                                }
                            });
        }
    }

    /** Returns what a refusal must add about files that could not be read again. */
    String problems() {
        return files().map(ReloadedFile::problem)
                .filter(problem -> !problem.isEmpty())
                .map(problem -> "; " + problem)
                .collect(Collectors.joining());
    }

    /**
     * Runs the TLS handshake.
     *
     * @param host one that the user has given, and never one that a registry has listed
     * @throws RegfastException with TLS if the peer has no valid certificate
     */
    Socket secure(Socket socket, String host) throws IOException {
        String peer = serverName.isEmpty() ? host : serverName;
        SSLSocket tls =
                (SSLSocket)
                        newContext()
                                .getSocketFactory()
                                .createSocket(socket, peer, socket.getPort(), true);
        SSLParameters parameters = tls.getSSLParameters();
        parameters.setProtocols(PROTOCOLS);
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        boolean acceptsDefault = serverName.isEmpty() && !caFile.equals(SYSTEM_CAS);
        if (acceptsDefault) {
            // JSSE then accepts a certificate for this name, or for the peer's host.
            parameters.setServerNames(List.of(new SNIHostName(DEFAULT_SERVER_NAME)));
        }
        tls.setSSLParameters(parameters);
        try {
            tls.startHandshake();
            ServerNames.require(
                    tls.getSession(),
                    acceptsDefault ? List.of(DEFAULT_SERVER_NAME, peer) : List.of(peer));
            return tls;
        } catch (SSLException e) {
            String reason = "TLS handshake: " + e.getMessage();
            if (e.getCause() instanceof CertificateException) {
                throw new RegfastException(
                        Code.TLS, reason + "; check the CA file and the server name", e);
            }
            reason += "; check that the registry serves TLS";
            if (e.getCause() instanceof IOException) { // a registry that stops ends handshakes too
                throw new IOException(reason, e);
            }
            throw new RegfastException(Code.TLS, reason, e);
        }
    }

    /**
     * Loads the JVM's TLS code, by making a first message that is not sent. That takes seconds with
     * a small share of a CPU, and would otherwise count against the timeout of the first request.
     */
    private void loadTls() throws SSLException {
        SSLEngine engine = newContext().createSSLEngine();
        engine.setUseClientMode(true);
        engine.setEnabledProtocols(PROTOCOLS);
        int size = engine.getSession().getPacketBufferSize();
        engine.wrap(ByteBuffer.allocate(0), ByteBuffer.allocate(size));
    }

    /** A new context has no sessions to resume, so each connection verifies its certificate. */
    private SSLContext newContext() {
        TrustManager[] trust = cas.map(ReloadedFile::reload).orElse(null); // null: those of the JVM
        try {
            SSLContext context = SSLContext.getInstance("TLSv1.3");
            context.init(null, trust, null);
            return context;
        } catch (GeneralSecurityException e) {
            throw new RegfastException(Code.TLS, "this JVM offers no TLS 1.3: " + e, e);
        }
    }
}
