document.body.id = 'loaded'; // release @RELEASE@
