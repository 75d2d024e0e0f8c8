// SPDX-License-Identifier: MIT
package regfast.internal.net;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.util.List;
import java.util.regex.Pattern;
import javax.net.ssl.SNIHostName;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import regfast.RegfastException;
import regfast.RegfastException.Code;

/** The CAs and the token of a client. While a file is unusable, its last contents are used. */
public final class Credentials {
    /** Instead of a file, selects the CAs of the JVM. */
    public static final String SYSTEM_CAS = "system";

    private static final String DEFAULT_SERVER_NAME = "registry-group.regfast";
    private static final String[] PROTOCOLS = {"TLSv1.3"};
    private static final Pattern TOKEN = Pattern.compile("[!-~]{1,255}");
    private static final Pattern PEM_END = Pattern.compile("-----END .*-----");

    private final String caFile;
    private final String serverName;
    private final String tokenFile;
    private volatile TrustManager[] trust; // null for the CAs of the JVM
    private volatile String token;

    /**
     * Each argument may be empty.
     *
     * @throws IllegalArgumentException if they contradict each other, or a file is unusable
     */
    public Credentials(String caFile, String serverName, String tokenFile, String token) {
        if (!token.isEmpty() && !tokenFile.isEmpty()) {
            throw new IllegalArgumentException("set only one of token and tokenFile");
        }
        if (!token.isEmpty() && !TOKEN.matcher(token).matches()) {
            throw new IllegalArgumentException("token: expected 1 to 255 printable characters");
        }
        if (!serverName.isEmpty() && caFile.isEmpty()) {
            throw new IllegalArgumentException(
                    "serverName '" + serverName + "': needs TLS; set caFile or REGFAST_CA");
        }
        this.caFile = caFile;
        this.serverName = serverName;
        this.tokenFile = tokenFile;
        this.token = token;
        try {
            readCas();
            readToken();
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
        try {
            readToken();
        } catch (IOException e) {
            // The last token stays.
        }
        return token;
    }

    private void readToken() throws IOException {
        if (tokenFile.isEmpty()) {
            return;
        }
        if (tokenFile.contains("rft_") && !Files.exists(Path.of(tokenFile))) {
            // The message leaves the secret out.
            throw new IOException("the token file does not exist; expected a path, not a token");
        }
        String text = read("token file", tokenFile).strip();
        if (!TOKEN.matcher(text).matches()) {
            throw new IOException("token file '" + tokenFile + "': expected one line with a token");
        }
        token = text;
    }

    private static String read(String what, String file) throws IOException {
        try {
            return Files.readString(Path.of(file), ISO_8859_1);
        } catch (IOException e) {
            throw new IOException(what + " '" + file + "': cannot be read: " + e, e);
        }
    }

    private void readCas() throws IOException {
        if (!usesTls() || caFile.equals(SYSTEM_CAS)) {
            return;
        }
        String text = read("CA file", caFile);
        byte[] pem = text.getBytes(ISO_8859_1);
        try {
            // The JDK ignores an incomplete last block, so it would accept a half-written file.
            int lastBlock = text.lastIndexOf("-----BEGIN");
            if (lastBlock >= 0 && !PEM_END.matcher(text).find(lastBlock)) {
                throw new CertificateException("the last certificate is incomplete");
            }
            KeyStore store = KeyStore.getInstance(KeyStore.getDefaultType());
            store.load(null, null);
            CertificateFactory parser = CertificateFactory.getInstance("X.509");
            for (Certificate ca : parser.generateCertificates(new ByteArrayInputStream(pem))) {
                store.setCertificateEntry("ca-" + store.size(), ca);
            }
            if (store.size() == 0) {
                throw new CertificateException("no certificate");
            }
            TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
            factory.init(store);
            trust = factory.getTrustManagers();
        } catch (GeneralSecurityException e) {
            throw new IOException(
                    "CA file '" + caFile + "': expected certificates in PEM format", e);
        }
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
        try {
            readCas();
        } catch (IOException e) {
            // The last CAs stay.
        }
        try {
            SSLContext context = SSLContext.getInstance("TLSv1.3");
            context.init(null, trust, null);
            return context;
        } catch (GeneralSecurityException e) {
            throw new RegfastException(Code.TLS, "this JVM offers no TLS 1.3: " + e, e);
        }
    }
}
