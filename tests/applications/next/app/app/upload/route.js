export async function POST(request) {
  const file = await request.arrayBuffer();
  return new Response(String(file.byteLength));
}
