// SPDX-License-Identifier: MIT
export const sharding = {
  async onRequest({ instance: { documents, loadingDocuments }, request, response }) {
    if (request.url !== "/.regfast/keys") return;
    response.end(JSON.stringify([documents, loadingDocuments].flatMap((map) => [...map.keys()])));
    throw null; // keeps Hocuspocus from sending its own reply
  },
  async onConnect({ documentName, requestParameters }) {
    if (documentName !== requestParameters.get("room")) throw new Error("the URL must name the document");
  },
};
